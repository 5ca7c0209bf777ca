// When the frames of a source with a rate arise and which are dropped, and how results get back into order. Both are pure: time
// is what the caller says it is. runtime/pipeline/pipeline.h adds the threads.
//
//   StreamSource source({.rate_per_s = 30, .drop = DropRule::kOldest, .frames = 300}, now);
//   while (!source.over(now)) if (auto frame = source.take(now)) send(*frame);
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

// What a source with a rate does with a frame when the waiting room is full.
enum class DropRule {
  kNone,    // nothing: frames wait as long as it takes, and their latency says so
  kOldest,  // the frame that has waited longest goes: the freshest picture counts
  kNewest,  // the frame that has just come goes: what has begun to wait is served
};
// kInvalidArgument names the rules.
Result<DropRule> drop_rule_from(std::string_view name);

struct StreamFrame {
  std::uint64_t number = 0;  // of all frames of the source, the dropped ones too
  SteadyTime arrived;        // when the source made it
};

struct SourceOptions {
  double rate_per_s = 0;  // of the source; 0: a frame whenever the route can take one
  DropRule drop = DropRule::kNone;
  std::size_t waiting_max = 1;  // frames that wait before one is dropped; with kNone no limit
  // From each frame to the next, where they do not come evenly; empty: 1 / rate_per_s.
  std::function<Nanos()> gap = {};
  std::uint64_t frames = 0;  // the source ends after so many; 0: never
  Nanos duration{0};         // ... and after so long; 0: never
  // While it returns true, files and throttled writers give no frame; live input is never held. May be empty.
  std::function<bool()> must_wait = {};
};

// A source of frames as a state machine. Frame n of a source with a rate arises at start + n / rate, or after n gaps. Not
// thread-safe.
class StreamSource {
 public:
  StreamSource(const SourceOptions& options, SteadyTime start);

  // The next frame to send, if there is one at `now`. `now` never goes back.
  std::optional<StreamFrame> take(SteadyTime now);
  // When take() may have a frame that it has not got yet; nothing when there will be none.
  std::optional<SteadyTime> next_due() const;
  // Nothing waits and nothing will come.
  bool over(SteadyTime now);
  bool has_waiting() const { return !waiting_.empty(); }
  std::uint64_t dropped() const { return dropped_; }

 private:
  SteadyTime due() const;  // of the next frame
  bool ends_before(std::uint64_t number, SteadyTime arrives) const;
  // Lets every frame arise that is due, and drops what has no room.
  void advance(SteadyTime now);

  SourceOptions options_;
  SteadyTime start_;
  std::uint64_t next_ = 0;  // the next frame to arise
  Nanos gaps_{0};           // before it, where they are given
  std::deque<StreamFrame> waiting_;
  std::uint64_t dropped_ = 0;
};

// Gives back in order what is done in any order. Not thread-safe.
template <typename T>
class InOrder {
 public:
  // `position`: 0, 1, 2 in the order wanted, each once.
  void put(std::uint64_t position, T value) { done_.emplace(position, std::move(value)); }
  // The next one, when it is there.
  std::optional<T> next() {
    const auto first = done_.begin();
    if (first == done_.end() || first->first != next_) return std::nullopt;
    std::optional<T> value(std::move(first->second));
    done_.erase(first);
    ++next_;
    return value;
  }

 private:
  std::uint64_t next_ = 0;
  std::map<std::uint64_t, T> done_;
};

}  // namespace tideline
