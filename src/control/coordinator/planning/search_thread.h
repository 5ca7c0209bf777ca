// SearchThread: runs a search that the coordinator's thread must wait for, so that this can keep the status current meanwhile.
#pragma once

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <utility>

#include "core/base/guard.h"
#include "core/platform/thread_pool.h"

namespace tideline::fleet {

class SearchThread {
 public:
  // `while_waiting` must change nothing that a search reads. If it is null, searches run on the calling thread.
  explicit SearchThread(std::function<void()> while_waiting) : while_waiting_(std::move(while_waiting)) {}

  // Returns or throws what `search` does.
  template <class Search>
  auto run(Search search) -> decltype(search()) {
    const auto job = std::make_shared<std::packaged_task<decltype(search())()>>(std::move(search));
    auto result = job->get_future();
    if (!while_waiting_ || !pool_.post([job] { (*job)(); })) (*job)();
    // Short searches in a row count as one.
    if (const SteadyTime now = std::chrono::steady_clock::now(); now > due_ + kPeriod) due_ = now + kPeriod;
    while (result.wait_until(due_) != std::future_status::ready) {
      guarded("updating the status", while_waiting_);
      due_ = std::chrono::steady_clock::now() + kPeriod;
    }
    return result.get();
  }

 private:
  static constexpr std::chrono::milliseconds kPeriod{400};

  const std::function<void()> while_waiting_;
  SteadyTime due_{};
  ThreadPool pool_{1};
};

}  // namespace tideline::fleet
