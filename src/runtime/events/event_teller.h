// EventTeller: makes an event of an answer and hands it to the places that want it (docs/formats/events.md). What `run`,
// `local run` and fleets have in common. Thread-safe; never waits for a place.
//
//   TIDELINE_TRY(const auto teller, EventTeller::open(places, "run.answers"));
//   teller->tell({.task = "door", .source = "cam1", .number = 47, .latency = latency}, loaded, inputs, answer, places);
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "runtime/sinks/outlet.h"

namespace tideline {

// What an event says beside its answer.
struct AnswerSeen {
  std::string task;
  std::string source;
  std::uint64_t number = 0;  // of the source's requests
  Millis latency{0};
  std::int64_t taken_ms = 0;  // when the source had the picture, since 1970
  std::string id;
  struct Missing {
    std::string node;
    std::string why;
  };
  std::vector<Missing> missing = {};  // sources of the same question that the answer had to do without
  bool has_picture = true;            // false: the inputs hold only the header of the frame
};

// One line of JSON (docs/formats/event.schema.json). `answer` has the keys of answer.json, or `outputs` for a model without
// output steps: names, types and shapes, and the values of small ones.
std::string event_json(const AnswerSeen& seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
                       const RunAnswer& answer);
// The same as an event; with the picture's file where that is wanted and the answer is of one. REQUIRES: seen.taken_ms is known.
answers::Event event_of(const AnswerSeen& seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
                        const RunAnswer& answer, bool wants_picture);

class EventTeller {
 public:
  // `store`, `options`: see Outlet::open().
  static Result<std::unique_ptr<EventTeller>> open(std::vector<answers::AnswerSink> places, const std::string& store,
                                                   const answers::OutletOptions& options = {});

  const std::vector<answers::AnswerSink>& places() const { return places_; }

  // To those of its places that are in `wanted`. Gives the event an id unless it has one, and where `taken_ms` is 0 the time of
  // `latency` ago.
  void tell(AnswerSeen seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs, const RunAnswer& answer,
            const std::vector<answers::AnswerSink>& wanted);

  // See Outlet. None of them blocks.
  std::vector<answers::SinkStatus> sink_statuses() const { return outlet_->sink_statuses(); }
  std::uint64_t published() const { return outlet_->published(); }
  std::uint64_t secured() const { return outlet_->secured(); }

  // Lines for the log since the last call: those of the Outlet, and classes in filters that the model does not know.
  std::vector<std::string> take_news();
  // Closes the Outlet and returns a line for each sink: "answers.jsonl: 240 delivered".
  std::vector<std::string> finish() const;

 private:
  EventTeller() = default;
  void check_classes(std::size_t place, const LoadedModel& loaded);

  std::vector<answers::AnswerSink> places_;
  std::unique_ptr<answers::Outlet> outlet_;
  std::string run_;  // tells the events of this start from those of others
  std::atomic<std::uint64_t> events_ = 0;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::set<std::pair<std::size_t, const LoadedModel*>> checked_;
  std::vector<std::string> notes_;
};

}  // namespace tideline
