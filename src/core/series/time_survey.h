// TimeSurvey: what the times of a whole text show about each other, before any of them is used. Not thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "core/base/result.h"
#include "core/series/reading.h"
#include "core/series/time_cells.h"

namespace tideline::series {

// Of the sensors whose times are followed; as many as have windows.
inline constexpr std::size_t kClockSensorsMax = 100'000;

class TimeSurvey {
 public:
  // `orders`: as far as they are known. `format` must outlive it.
  TimeSurvey(const ReadingFormat& format, const ReadingArrival& arrival, DateOrders orders)
      : format_(&format), arrival_(arrival), orders_(orders) {}

  // Every reading with a written time, in the order of the text. `cell`: that time, unless it is a number or malformed.
  void add(const Reading& reading, const std::optional<TimeCell>& cell);
  // kInvalidArgument for times that no clock gives, or that may be two things.
  Status check(std::string_view name) const;

  const DateOrders& orders() const { return orders_; }
  bool is_newest_first() const { return falls_ > 2 * rises_; }
  // Whether the sensor's numbers run into or out of the range of dates.
  bool is_uptime(const std::string& sensor) const { return uptimes_.contains(std::hash<std::string>()(sensor)); }

 private:
  // Readings that suggest a mistake, with the text and the line of the first.
  struct Signs {
    std::size_t count = 0;
    std::string text = {};
    std::size_t line = 0;
    void add(const Reading& reading);
  };
  struct Sensor {
    std::optional<TimeCell> cell = {};
    std::optional<double> number = {};
    double step = 0;  // to `number`
  };
  void add_number(Sensor& sensor, const Reading& reading);
  // `date_ms`: of the reading, if it has a date.
  void count_step(double step, std::optional<double> date_ms, bool may_share, const Reading& reading);

  const ReadingFormat* format_;
  ReadingArrival arrival_;
  DateOrders orders_;
  std::unordered_map<std::size_t, Sensor> sensors_;  // by the hash of their names
  std::set<std::size_t> uptimes_;
  std::size_t steps_ = 0, rises_ = 0, falls_ = 0;
  Signs unfit_, shared_days_, undated_, clock_carries_, intervals_;
  std::string why_unfit_;
  std::set<int> western_zones_;
  bool has_minutes_ = false;
  bool fits_clock_digits_ = true;  // every number could be HHMM or HHMMSS
  Signs unlikely_, timer_steps_;   // steps between dates that may be uptimes: all, and those that suit a timer
  bool may_be_ms_ = false;         // otherwise they may be nanoseconds
};

}  // namespace tideline::series
