// A long-running parameter server for several jobs at a time. Each job has its own RangeServer, which its members find by the
// session in their HELLO. A namespace belongs to the certificate name of the job's coordinator. It is exclusive and ends with its
// job, or it is shared: its jobs update the same weights, which outlive them.
//
//   serve_namespaces(*transport, *listener, {.jobs = 4}, cancel);
#pragma once

#include <chrono>
#include <cstdint>

#include "core/base/cancel.h"
#include "core/base/limits.h"
#include "net/transport/transport.h"

namespace tideline::train {

// A job occupies a greeter while it runs; the other half is left for handshakes.
inline constexpr std::size_t kServerJobsMax = limits::kTrainGreetersMax / 2;

struct NamespaceLimits {
  std::size_t jobs = 16;                                   // at a time, and as many namespaces; at most kServerJobsMax
  std::uint64_t memory_bytes = std::uint64_t{1} << 30;     // reserved by jobs and shared weights
  std::chrono::nanoseconds keep = std::chrono::hours(24);  // shared weights, after the last job that updated them
};

// Returns after `cancel`.
void serve_namespaces(Transport& transport, Listener& listener, const NamespaceLimits& allowed, const CancelToken& cancel);

}  // namespace tideline::train
