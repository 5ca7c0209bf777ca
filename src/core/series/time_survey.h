// TimeSurvey: what the times of a whole text show about each other, before any of them is used. Not thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"
#include "core/series/time_cells.h"

namespace tideline::series {

// Of the sensors whose times are followed; as many as have windows.
inline constexpr std::size_t kClockSensorsMax = 100'000;

class TimeSurvey {
 public:
  // `orders`: as far as they are known. `format` must outlive it.
  TimeSurvey(const ReadingFormat& format, const ReadingArrival& arrival, DateOrders orders);

  // Every reading, in the order of the text.
  void add(const Reading& reading);
  // Whether dates were ambiguous when they were added, and are not any more: a new survey with orders() sees their sequence.
  bool needs_repeat() const;
  // Ends the survey. kInvalidArgument for the first ambiguity that is left.
  Status finish(std::string_view name);

  const DateOrders& orders() const { return orders_; }
  bool is_newest_first() const { return falls_ > 2 * rises_; }
  // Whether the sensor's numbers run into or out of the range of dates.
  bool is_uptime(const std::string& sensor) const;
  // Of the reading at that position of the text, after finish().
  RepeatedHour pass_of(std::size_t index) const;

 private:
  struct Place {
    std::string text = {};
    std::size_t line = 0;
  };
  // Readings that suggest a wrong or incomplete choice of the time.
  struct Signs {
    std::size_t count = 0;
    Place first = {};
    void add(const Reading& reading);
  };
  // Readings in a row of one sensor within the repeated hour, and the times around them.
  struct RepeatedRun {
    Place first = {};
    std::vector<std::pair<std::size_t, Moments>> readings = {};  // by position
    std::optional<double> before_ms = {};
    std::optional<double> after_ms = {};
  };
  struct Sensor {
    std::optional<TimeCell> cell = {};
    std::optional<double> ms = {};
    std::optional<std::size_t> run = {};  // that is open
    std::optional<double> number = {};
    double step = 0;  // to `number`
    bool is_uptime = false;
  };
  void add_number(Sensor& sensor, const Reading& reading);
  void add_cell(Sensor& sensor, const TimeCell& cell, const Reading& reading);
  // Refuses times that no clock gives, whichever rule has chosen their columns.
  void check_choice();
  // `is_shared`: with the sensor's previous reading.
  void note_coarse_time(double ms, bool is_shared, const Reading& reading);
  void count_step(double step);
  void refuse(std::string why, std::size_t line);
  // How many readings of the run, oldest first, belong to the first pass.
  static std::optional<std::size_t> first_pass_of(const RepeatedRun& run);

  const ReadingFormat* format_;
  bool is_live_;
  std::optional<double> wall_ms_;
  DateOrders orders_;
  std::size_t count_ = 0;
  std::unordered_map<std::size_t, Sensor> sensors_;  // by the hash of their names
  Signs shared_days_;
  Signs undated_;
  Signs clock_carries_;
  bool fits_clock_digits_ = true;  // every number could be HHMM or HHMMSS
  Signs zone_changes_;
  std::set<int> zones_;
  bool has_minutes_ = false;
  std::size_t steps_ = 0;
  std::size_t rises_ = 0;
  std::size_t falls_ = 0;
  // The first cell that was ambiguous between the two orders other than this one.
  std::array<std::optional<std::pair<TimeCell, Place>>, 3> ambiguous_;
  std::vector<RepeatedRun> runs_;
  std::unordered_map<std::size_t, RepeatedHour> passes_;
  // Steps between dates that may be uptimes: all, and those that suit a timer in uptime_unit_.
  std::size_t unlikely_steps_ = 0;
  std::size_t timer_steps_ = 0;
  Place first_unlikely_;
  std::string uptime_unit_;
  std::optional<Place> refusal_;  // its text is the reason
};

}  // namespace tideline::series
