// NewestAnswers: the answers that a page shows, a few tasks side by side, each with its newest one. When there are more tasks
// than places they take turns. Pictures stay as the camera made them, in memory and within limits.h; boxes are drawn by the
// browser. Nothing is looked at while no page is open. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "control/dashboard/limits.h"
#include "core/base/units.h"
#include "runtime/events/event_publisher.h"

namespace tideline::page {

class NewestAnswers final : public EventWatcher {
 public:
  // Whether a page is open. Forgets everything when none is.
  void set_open(bool is_open);

  bool wants(const std::string& task, const std::string& source) override;
  bool is_watching() const override { return is_open_; }
  void see(answers::Event event) override;

  // What is shown from now on, by place: {"task", "source", "time_ms", "latency_ms", "nodes", "answer"} of the event, and its
  // picture's number, "picture", when it has one. Only this puts other pictures in the place of those that are shown.
  nlohmann::json show();
  // The file of a picture that is shown; null: it is not.
  std::shared_ptr<const std::string> picture(std::uint64_t number) const;

 private:
  struct Answer {
    std::uint64_t number = 0;  // 0: there is none
    nlohmann::json json;
    std::shared_ptr<const std::string> picture;
  };
  struct Place {
    std::string task, source;
    SteadyTime since{};   // the task has it
    SteadyTime newest{};  // its answer
    Answer next, shown;
  };
  // Browsers keep a picture by its number, so no two runs may share one.
  static std::uint64_t first_number();
  Place* place_of(const std::string& task, const std::string& source);  // with mutex_

  std::atomic<bool> is_open_{false};
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::vector<Place> places_;
  SteadyTime next_{};  // nothing is wanted before
  std::uint64_t count_ = first_number();
};

}  // namespace tideline::page
