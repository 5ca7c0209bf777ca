// Shares: divides a server's connections and its memory for bodies among the targets of requests, such as models. A target may
// hold twice what it leaves free, so a flood never takes everything (Choudhury and Hahne's dynamic thresholds, 1998). Its first
// request needs only to fit. Thread-safe.
//
//   Shares::Hold hold(shares, "detector");
//   if (hold.grow_to(body_bytes) != Shares::Verdict::kGranted) refuse();
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "core/base/mutex.h"

namespace tideline::http {

class Shares {
 public:
  struct Amount {
    std::uint64_t connections = 0;
    std::uint64_t bytes = 0;
  };
  enum class Verdict : std::uint8_t { kGranted, kBeyondShare, kServerFull };

  // What one request holds, until it is destroyed. It must not outlive the shares. One thread at a time.
  class Hold {
   public:
    Hold(Shares& shares, std::string target) : shares_(shares), target_(std::move(target)) {}
    ~Hold();
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;

    // To one connection and at least so many bytes. A refusal changes nothing.
    Verdict grow_to(std::uint64_t bytes);
    std::uint64_t bytes() const { return held_.bytes; }

   private:
    Shares& shares_;
    const std::string target_;
    Amount held_;
  };

  explicit Shares(Amount total) : free_(total) {}

 private:
  Mutex mutex_;
  Amount free_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::string, Amount> by_target_ TIDELINE_GUARDED_BY(mutex_);  // those with a request
};

}  // namespace tideline::http
