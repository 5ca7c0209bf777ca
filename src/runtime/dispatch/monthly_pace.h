// MonthlyPace: counts a link's bytes by billing month, and says when the dispatcher must hold the link to keep a budget
// (docs/internals/dispatch.md#monthly-budget). Pure; not thread-safe. Times are milliseconds since 1970, and months are in UTC.
//
//   pace.add(wall_ms(), bytes_since_the_last_call);
//   dispatcher.hold(link, pace.holds());
#pragma once

#include <cstdint>

#include "core/base/units.h"

namespace tideline::dispatch {

// What a restart must keep of one month.
struct MonthCount {
  std::int64_t since_ms = 0;  // the first count in this month
  Bytes bytes = 0;
  // While the link was held, which shows the traffic that holding does not stop.
  std::int64_t held_ms = 0;
  Bytes held_bytes = 0;
  Bytes upload_bytes = 0;  // of `bytes`: models
  bool operator==(const MonthCount&) const = default;
};

class MonthlyPace {
 public:
  // `budget`: 0 only counts. REQUIRES: `billing_day` is 1 to 28.
  MonthlyPace(Bytes budget, int billing_day, const MonthCount& count)
      : budget_(budget), billing_day_(billing_day), count_(count), now_ms_(count.since_ms) {}

  // A time after the month's end starts a new count. An earlier time, as from a clock that is not set yet, never does.
  // `is_upload`: the bytes are mostly those of a model, which say nothing about the rest of the month.
  void add(std::int64_t now_ms, Bytes bytes, bool is_upload = false);

  // All of these are as of the latest add().
  const MonthCount& count() const { return count_; }
  // What the month may have used so far.
  Bytes allowed() const;
  bool holds() const { return budget_ > 0 && count_.bytes >= allowed(); }
  // The use at the month's end.
  Bytes forecast() const;
  std::int64_t ends_ms() const;

 private:
  Bytes budget_;
  int billing_day_;
  MonthCount count_;
  std::int64_t now_ms_;
};

}  // namespace tideline::dispatch
