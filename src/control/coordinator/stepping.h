// Thread pools of a coordinator that a simulation steps (CoordinatorSetup::is_stepped). They have no threads.
#pragma once

#include <cstddef>

#include "core/platform/thread_pool.h"

namespace tideline::fleet {

inline std::size_t threads_unless_stepped(bool is_stepped, std::size_t threads) { return is_stepped ? 0 : threads; }

// Runs the jobs that have been posted so far on the calling thread.
inline void run_posted_jobs(ThreadPool& pool) {
  bool is_done = false;
  if (pool.post([&] { is_done = true; })) pool.serve([&] { return is_done; });
}

}  // namespace tideline::fleet
