// The three rules for columns that tell machines apart, for CSV, JSON and live topics
// (docs/guides/sensors.md#several-machines-in-one-file). Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "core/series/reading.h"
#include "core/series/time_choice.h"

namespace tideline::series {

// Applies the rules to the rows of one text or topic. A label is an unread column, or a field of whole numbers.
class SensorColumnCheck {
 public:
  // `fields`: their names, if they have any.
  explicit SensorColumnCheck(std::vector<std::string> fields) : fields_(std::move(fields)) {}

  void add(const Reading& reading);
  // Rules 1 and 2: the columns that name sensors, and both remedies. Empty: there are none.
  std::string refusal() const;
  // Rule 3: the columns that may name sensors. Empty: there are none.
  std::string hint() const;
  // The labels that the hint is about.
  std::vector<std::string> hinted_names() const;

  // Frees the rows. The values of each label are kept.
  void forget_rows();
  std::size_t rows() const { return sensors_.size(); }
  std::size_t bytes() const { return row_bytes_ + value_bytes_; }

 private:
  struct Label {
    std::string name;
    bool is_field = false;
    bool is_dropped = false;                                    // it has too many values, or is a field with a fraction
    std::unordered_map<std::size_t, std::uint16_t> codes = {};  // from 1, by the hash of the value
    std::vector<std::uint16_t> cells = {};                      // by row; 0: empty
    std::size_t count = 0, changes = 0;
    std::uint16_t latest = 0;
    bool has_states = false;  // words such as "on" or "fault"
    bool has_names = false;   // other words, except those for a missing value
    bool has_zero = false;
    bool has_fractions = false;

    bool recurs() const { return codes.size() >= 2 && count > codes.size(); }
    bool comes_back() const { return changes > codes.size(); }
    std::uint32_t at(std::size_t row) const { return row < cells.size() ? cells[row] : 0; }
  };
  struct Times {
    std::unordered_map<std::size_t, std::size_t> first_rows;   // by the hash of sensor and time
    std::vector<std::pair<std::size_t, std::size_t>> repeats;  // the first row with a time, and a later one
  };

  Label* label_of(const std::string& name, bool is_field);
  void add_cell(Label& label, std::size_t hash);
  void add_time(const std::string& column, const std::string& text);
  std::vector<const Label*> recurring() const;
  // Null unless a quarter of the rows repeat a time.
  const Times* repeated_times() const;
  // Its values come back, and a third of their runs have one or two rows.
  bool takes_turns(const Label& label) const;
  // Its values follow each other in a fixed order, row by row.
  bool rotates(const Label& label) const;
  // Where it changes, the time turns back.
  bool overlaps(const Label& label) const;
  // In some field, the rows of one value are far more alike than neighbouring rows.
  bool separates(const Label& label) const;
  // Whether a label names machines: by its name, or because it tells the rows of equal `times` apart. In doubt it does, since
  // a refusal has a remedy and mixed windows go unnoticed.
  bool names_sources(const Label& label) const;
  bool names_machines(const Label& label, const Times& times) const;
  std::vector<const Label*> find_by_name() const;
  std::vector<const Label*> find_by_time() const;

  std::vector<std::string> fields_;
  std::vector<Label> labels_;
  std::unordered_map<std::string, std::size_t> positions_;  // in `labels_`
  std::vector<std::size_t> sensors_;                        // by row, as hashes
  std::vector<double> times_ms_;                            // by row; NaN: none
  std::vector<std::vector<double>> values_;                 // of the first rows
  bool has_sensors_ = false;
  TimeChoice choice_;
  std::map<std::string, Times> times_;  // of each candidate; the presumed time has no name
  std::size_t row_bytes_ = 0, value_bytes_ = 0;
};

// Applies the rules to a source that is not refused.
class SensorColumnWatch {
 public:
  explicit SensorColumnWatch(const ReadingFormat& format)
      : fields_(format.fields), is_off_(format.is_one_sensor || !format.has_long_windows) {}

  // Returns a refusal once for each topic, and the hint whenever it has a new label. Otherwise it is empty.
  std::string add(const Reading& reading, std::string_view topic = {});
  // The end of the line about columns, or empty.
  std::string note() const;

 private:
  struct Topic {
    SensorColumnCheck check;
    bool is_warned = false;
  };

  std::vector<std::string> fields_;
  bool is_off_;
  std::map<std::string, Topic, std::less<>> topics_;
  std::size_t bytes_ = 0;         // of all checks
  std::set<std::string> hinted_;  // the labels that hints have named
  std::string advice_;            // the latest
};

}  // namespace tideline::series
