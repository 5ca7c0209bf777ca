#include "core/series/sensor_column.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

constexpr std::array<std::string_view, 10> kSourceWords{"asset",   "device", "entity", "equipment", "host",
                                                        "machine", "meter",  "node",   "sensor",    "tag"};
constexpr std::array<std::string_view, 5> kSourceEndings{"", "id", "name", "no", "number"};
// Without an ending, these may also hold the state of one machine, or a measurement.
constexpr auto kStateColumns = std::to_array<std::string_view>({"asset", "device", "equipment", "machine"});
constexpr auto kMeasurementColumns = std::to_array<std::string_view>({"meter", "sensor", "tag"});
// One machine may number its rows of equal time under these names.
constexpr auto kCounterWords = std::to_array<std::string_view>(
    {"cavity", "count",       "counter",   "cycle",  "fraction",  "frame", "i",      "idx",     "index",
     "k",      "measurement", "message",   "minute", "msg",       "n",     "offset", "packet",  "part",
     "point",  "reading",     "record",    "row",    "scan",      "sec",   "second", "seconds", "shot",
     "step",   "sub",         "subsample", "subsec", "subsecond", "tenth", "tick"});
// These name machines only in rows of equal time, since `pump` may also say whether one runs.
constexpr auto kMachineWords =
    std::to_array<std::string_view>({"channel", "compressor", "engine", "fan", "id", "inverter", "line", "motor", "probe", "pump",
                                     "room", "serial", "site", "station", "tank", "turbine", "unit", "zone"});
// Exports of home automation and of time-series databases. Their sensors may also follow each other in time.
constexpr auto kExportColumns =
    std::to_array<std::string_view>({"entity_id", "_field", "sensor", "sensor_id", "device", "device_id"});
constexpr auto kStateWords = std::to_array<std::string_view>(
    {"abnormal", "active", "alarm", "anomaly", "auto", "bad",     "busy",    "closed",   "cooling",     "down",
     "error",    "fail",   "false", "fault",   "good", "heating", "idle",    "inactive", "maintenance", "manual",
     "no",       "normal", "off",   "ok",      "on",   "open",    "ready",   "run",      "running",     "setup",
     "standby",  "start",  "stop",  "stopped", "true", "up",      "warning", "yes"});
constexpr std::size_t kComparedRowsMax = 1024;
// A field with more values is a measurement.
constexpr std::size_t kHintedValuesMax = 1000, kHintedFieldValuesMax = 16;
constexpr std::size_t kHintedLabelsMax = 20, kHintedNamesMax = 100;
// A sender chooses the columns, their values and the topics. An entry of a hash table takes about kEntryBytes.
constexpr std::size_t kLabelsMax = 256, kPairedLabelsMax = 32, kValuesMax = 10'000, kCheckedBytesMax = 128 << 20;
constexpr std::size_t kWatchedTopicsMax = 10'000, kTopicBytesMax = 200, kWatchedBytesMax = 32 << 20, kEntryBytes = 48;
// A topic is judged after its first rows, and then at a fixed interval.
constexpr std::size_t kWatchedRowsMin = 32, kWatchInterval = 64, kWatchedRowsMax = 4096;

std::size_t hash_of(std::string_view text) { return std::hash<std::string_view>()(text); }

bool is_named_after(std::span<const std::string_view> nouns, std::string_view name) {
  std::string word = lower_case(name);
  std::erase_if(word, [](char each) { return std::string_view(" _-.").find(each) != std::string_view::npos; });
  for (const std::string_view noun : nouns)
    if (word.starts_with(noun) && std::ranges::count(kSourceEndings, word.substr(noun.size())) > 0) return true;
  const std::size_t dot = name.find('.');
  return dot != std::string_view::npos && is_named_after(nouns, name.substr(dot + 1));
}

// Historians such as FactoryTalk write the fraction of a second into a column of its own.
bool names_fraction_of_second(std::string_view name) {
  constexpr auto kUnits = std::to_array<std::string_view>({"ms", "msec", "us", "usec", "micros", "ns", "nsec", "nanos"});
  const std::string word = lower_case(name);
  return word.starts_with("milli") || word.starts_with("microsec") || word.starts_with("nanosec") ||
         std::ranges::count(kUnits, word) > 0;
}

// In milliseconds, for comparison with other cells of its column; NaN if it is no time.
double position_of(const WrittenTime& time) {
  if (time.number) return *time.number * format_of_number(*time.number, ClockKind::kUnix, time.unit_ms).unit_ms;
  return DateOrders().first_meaning(parse_time_cell(time.text).value_or(TimeCell())).value_or(NAN);
}

}  // namespace

SensorColumnCheck::Label* SensorColumnCheck::label_of(const std::string& name, bool is_field) {
  auto found = positions_.find(name);
  if (found == positions_.end()) {
    if (labels_.size() == kLabelsMax) return nullptr;
    found = positions_.emplace(name, labels_.size()).first;
    labels_.push_back({.name = name.substr(0, kTopicBytesMax), .is_field = is_field});
    value_bytes_ += sizeof(Label) + 2 * name.size() + kEntryBytes;
  }
  return labels_[found->second].is_dropped ? nullptr : &labels_[found->second];
}

void SensorColumnCheck::add_cell(Label& label, std::size_t hash) {
  const auto [entry, is_new] = label.codes.try_emplace(hash, static_cast<std::uint16_t>(label.codes.size() + 1));
  value_bytes_ += is_new ? kEntryBytes : 0;
  row_bytes_ += (rows() - label.cells.size()) * sizeof(std::uint16_t);
  label.cells.resize(rows());
  label.cells.back() = entry->second;
  ++label.count;
  label.changes += std::exchange(label.latest, entry->second) != entry->second ? 1U : 0U;
  if (label.codes.size() > kValuesMax) label = {.name = label.name, .is_dropped = true};
}

void SensorColumnCheck::add_time(const std::string& column, const std::string& text) {
  if (text.empty() || (times_.size() > kPossibleTimesMax && !times_.contains(column))) return;
  Times& times = times_[column];
  const auto [first, is_new] = times.first_rows.try_emplace(31 * sensors_.back() + hash_of(text), rows() - 1);
  if (!is_new) times.repeats.emplace_back(first->second, rows() - 1);
  row_bytes_ += kEntryBytes;
}

void SensorColumnCheck::add(const Reading& reading) {
  if (!reading.unused || reading.fault == ReadingFault::kMalformed || bytes() >= kCheckedBytesMax) return;
  sensors_.push_back(hash_of(reading.sensor));
  const WrittenTime* const written = reading.written                  ? &*reading.written
                                     : reading.possible_times.empty() ? nullptr
                                                                      : reading.possible_times.data();
  // Most files have no label, and need not parse their times twice.
  const bool needs_time = written != nullptr && (rows() == 1 || !std::ranges::all_of(labels_, &Label::is_dropped));
  times_ms_.push_back(needs_time ? position_of(*written) : NAN);
  row_bytes_ += sizeof(std::size_t) + sizeof(double);
  if (rows() <= kComparedRowsMax) {
    values_.push_back(reading.values);
    row_bytes_ += kEntryBytes + reading.values.size() * sizeof(double);
  }
  has_sensors_ = has_sensors_ || !reading.sensor.empty();
  choice_.observe(reading, {});
  if (reading.written) add_time({}, reading.written->text);
  for (const WrittenTime& time : reading.possible_times) add_time(time.name, time.text);
  for (const UnusedCell& cell : *reading.unused) {
    Label* const label = cell.text.empty() ? nullptr : label_of(cell.name, false);
    if (label == nullptr) continue;
    const std::size_t hash = hash_of(cell.text);
    if (!label->codes.contains(hash)) {
      const bool is_number = is_number_cell(cell.text);
      const bool is_state = std::ranges::count(kStateWords, lower_case(cell.text)) > 0;
      label->has_states |= is_state;
      label->has_names |= !is_state && !is_value_cell(cell.text);
      label->has_zero |= is_number && cell.text.find_first_of("123456789") == std::string::npos;
      label->has_fractions |= is_number && cell.text.find_first_of(".,") != std::string::npos;
    }
    add_cell(*label, hash);
  }
  for (std::size_t field = 0; field < std::min(fields_.size(), reading.values.size()); ++field) {
    const double value = reading.values[field];
    Label* const label = std::isnan(value) ? nullptr : label_of(fields_[field], true);
    if (label == nullptr) continue;
    label->has_zero |= value == 0;
    if (value == std::floor(value))
      add_cell(*label, std::hash<double>()(value));
    else
      *label = {.name = label->name, .is_dropped = true};
  }
}

void SensorColumnCheck::forget_rows() {
  for (Label& label : labels_) label.cells = std::vector<std::uint16_t>();
  sensors_ = std::vector<std::size_t>();
  times_.clear();
  times_ms_ = std::vector<double>();
  values_.clear();
  row_bytes_ = 0;
}

// Unread columns come first, and then those that change most often.
std::vector<const SensorColumnCheck::Label*> SensorColumnCheck::recurring() const {
  const std::optional<std::string> time = choice_.time();
  std::vector<const Label*> labels;
  for (const Label& label : labels_)
    if (label.recurs() && label.name != time && !names_fraction_of_second(label.name)) labels.push_back(&label);
  std::ranges::stable_sort(labels, std::greater(), [](const Label* one) { return std::pair(!one->is_field, one->changes); });
  return labels;
}

const SensorColumnCheck::Times* SensorColumnCheck::repeated_times() const {
  auto found = times_.find(choice_.time().value_or(""));
  if (found == times_.end()) found = times_.find("");
  return found != times_.end() && 4 * found->second.repeats.size() >= rows() ? &found->second : nullptr;
}

bool SensorColumnCheck::takes_turns(const Label& label) const {
  std::size_t runs = 0, short_runs = 0;
  for (std::size_t first = 0, row = 1; first < rows(); ++row) {
    if (row < rows() && label.at(row) == label.at(first)) continue;
    runs += label.at(first) != 0 ? 1U : 0U;
    short_runs += label.at(first) != 0 && row - first <= 2 ? 1U : 0U;
    first = row;
  }
  return label.comes_back() && 3 * short_runs >= runs;
}

bool SensorColumnCheck::rotates(const Label& label) const {
  const std::size_t period = label.codes.size();
  std::size_t regular = 0;
  for (std::size_t row = period; row < rows(); ++row)
    regular += label.at(row) == label.at(row - period) && label.at(row) != label.at(row - 1) ? 1U : 0U;
  return rows() > period && 4 * regular >= 3 * (rows() - period);
}

bool SensorColumnCheck::overlaps(const Label& label) const {
  // A file may begin with its newest reading.
  std::ptrdiff_t direction = 0;
  std::size_t changes = 0, rises = 0, falls = 0;
  for (std::size_t row = 1; row < rows(); ++row) {
    const double step = times_ms_[row] - times_ms_[row - 1];
    if (sensors_[row] != sensors_[row - 1]) continue;
    direction += (step > 0 ? 1 : 0) - (step < 0 ? 1 : 0);
    if (label.at(row) == label.at(row - 1)) continue;
    ++changes;
    rises += step > 0 ? 1U : 0U;
    falls += step < 0 ? 1U : 0U;
  }
  return 4 * (direction >= 0 ? falls : rises) > changes;
}

bool SensorColumnCheck::separates(const Label& label) const {
  std::vector<double> within, between;  // by field: the distances to the last row of the same value, and to the last row
  std::map<std::pair<std::size_t, std::uint32_t>, std::size_t> last_of_value;
  std::map<std::size_t, std::size_t> last_of_sensor;
  for (std::size_t row = 0; row < values_.size(); ++row) {
    const std::size_t neighbour = std::exchange(last_of_sensor[sensors_[row]], row);
    const auto [last, is_new] = last_of_value.try_emplace({sensors_[row], label.at(row)}, row);
    if (is_new) continue;
    const std::vector<double>&own = values_[row], &same = values_[std::exchange(last->second, row)], &other = values_[neighbour];
    within.resize(std::max(within.size(), own.size()));
    between.resize(within.size());
    for (std::size_t field = 0; field < std::min({own.size(), same.size(), other.size()}); ++field) {
      if (std::isnan(own[field] + same[field] + other[field])) continue;
      within[field] += std::abs(own[field] - same[field]);
      between[field] += std::abs(own[field] - other[field]);
    }
  }
  for (std::size_t field = 0; field < within.size(); ++field)
    if (2 * within[field] < between[field] && (field >= fields_.size() || fields_[field] != label.name)) return true;
  return false;
}

bool SensorColumnCheck::names_sources(const Label& label) const {
  const std::string name = lower_case(label.name);
  if (std::ranges::count(kExportColumns, name) > 0 && !label.is_field && (label.has_names || name.ends_with("_id"))) return true;
  if (!is_named_after(kSourceWords, name)) return false;
  const std::string key = name.substr(name.rfind('.') + 1);
  const bool may_measure = std::ranges::count(kMeasurementColumns, key) > 0;
  if (!may_measure && std::ranges::count(kStateColumns, key) == 0) return label.comes_back() || overlaps(label);
  if (label.has_states && !label.has_names) return false;
  if (overlaps(label)) return true;
  // A state comes back too, but it lasts.
  const bool alternates = label.has_states || label.has_zero ? takes_turns(label) : label.comes_back();
  return alternates && (!may_measure || label.has_names || rotates(label) || separates(label));
}

bool SensorColumnCheck::names_machines(const Label& label, const Times& times) const {
  if (label.has_names || overlaps(label)) return true;
  const std::string name = lower_case(label.name);
  if (label.has_states || name.starts_with("sample") || name.starts_with("seq")) return false;
  if (is_named_after(kMachineWords, name) || is_named_after(kSourceWords, name) || separates(label)) return true;
  // A machine reports at most of the times, unlike one value of a measurement.
  return !is_named_after(kCounterWords, name) && label.codes.size() * times.first_rows.size() <= 2 * rows();
}

std::vector<const SensorColumnCheck::Label*> SensorColumnCheck::find_by_name() const {
  for (const Label* label : recurring()) {
    if (!names_sources(*label)) continue;
    std::unordered_map<std::size_t, std::uint32_t> first_of_sensor;
    for (std::size_t row = 0; row < rows(); ++row)
      if (label->at(row) != 0 && first_of_sensor.try_emplace(sensors_[row], label->at(row)).first->second != label->at(row))
        return {label};
  }
  return {};
}

std::vector<const SensorColumnCheck::Label*> SensorColumnCheck::find_by_time() const {
  const Times* const times = repeated_times();
  if (times == nullptr) return {};
  auto repeats = times->repeats;
  std::ranges::sort(repeats);
  const auto make_unique = [&](const Label& one, const Label& other) {
    const auto key = [&](std::size_t row) { return one.at(row) << 16U | other.at(row); };
    const auto is_empty = [&](std::size_t row) { return one.at(row) == 0 || other.at(row) == 0; };
    std::set<std::uint32_t> keys;
    for (std::size_t i = 0; i < repeats.size(); ++i) {
      if (i == 0 || repeats[i].first != repeats[i - 1].first) keys = {key(repeats[i].first)};
      if (is_empty(repeats[i].first) || is_empty(repeats[i].second) || !keys.insert(key(repeats[i].second)).second) return false;
    }
    // Values that hardly recur make any times unique, as those of a measurement do.
    for (std::size_t row = 0; row < rows(); ++row) keys.insert(key(row));
    return 2 * keys.size() <= rows();
  };
  std::vector<const Label*> labels;  // that do not suffice alone
  for (const Label* label : recurring()) {
    if (!make_unique(*label, *label))
      labels.push_back(label);
    else if (names_machines(*label, *times))
      return {label};
  }
  for (std::size_t second = 1; second < std::min(labels.size(), kPairedLabelsMax); ++second)
    for (std::size_t first = 0; first < second; ++first)
      if (make_unique(*labels[first], *labels[second]) &&
          (names_machines(*labels[first], *times) || names_machines(*labels[second], *times)))
        return {labels[second], labels[first]};
  return {};
}

std::string SensorColumnCheck::refusal() const {
  std::vector<const Label*> labels = find_by_name();
  const std::string_view why = labels.empty() ? "rows of equal time" : "by its name";
  if (labels.empty()) labels = find_by_time();
  if (labels.empty()) return {};
  const std::string name = printable(labels.front()->name, 80);
  const std::string found = labels.size() == 1 ? fmt::format("the column '{}' names several sensors ({})", name, why)
                                               : fmt::format("the columns '{}' and '{}' name several sensors ({})", name,
                                                             printable(labels[1]->name, 80), why);
  return fmt::format(
      "{}: set {}, or `sensor: none` if all rows are from one machine", found,
      labels.size() == 1 && !has_sensors_ ? "`sensor: " + name + "`" : "`sensor` to a column that is unique to each machine");
}

std::vector<std::string> SensorColumnCheck::hinted_names() const {
  std::vector<const Label*> labels = recurring();
  std::erase_if(labels, [&](const Label* label) {
    const bool is_measurement = (label->is_field || (label->has_fractions && !label->has_names)) && !rotates(*label) &&
                                !overlaps(*label) && !(takes_turns(*label) && separates(*label));
    if (is_measurement) return true;
    return label->codes.size() > (label->is_field ? kHintedFieldValuesMax : kHintedValuesMax);
  });
  std::vector<std::string> names;
  for (const Label* label : labels)
    if (!has_sensors_ && names.size() < kHintedLabelsMax) names.push_back(label->name);
  return names;
}

std::string SensorColumnCheck::hint() const {
  const std::vector<std::string> names = hinted_names();
  if (names.empty()) return {};
  std::string others;
  for (std::size_t i = 1; i < names.size(); ++i)
    others += fmt::format("{}'{}'", i == 1 ? " (likewise " : ", ", printable(names[i], 80));
  return fmt::format("read as one machine{0}; if '{1}' names machines or quantities, set `sensor: {1}`{2}",
                     repeated_times() != nullptr ? ", although times repeat" : "", printable(names.front(), 80),
                     others.empty() ? "" : others + ")");
}

std::string SensorColumnWatch::add(const Reading& reading, std::string_view topic) {
  if (is_off_ || (topics_.size() == kWatchedTopicsMax && !topics_.contains(topic)) || topic.size() > kTopicBytesMax) return {};
  if (bytes_ >= kWatchedBytesMax) {
    for (auto& [name, each] : topics_) each.check = SensorColumnCheck(fields_);
    bytes_ = 0;
  }
  auto found = topics_.find(topic);
  if (found == topics_.end()) found = topics_.emplace(topic, Topic{SensorColumnCheck(fields_)}).first;
  auto& [check, is_warned] = found->second;
  bytes_ -= check.bytes();
  if (check.rows() == kWatchedRowsMax) check.forget_rows();
  const std::size_t earlier = check.rows();
  check.add(reading);
  bytes_ += check.bytes();
  if (is_warned || check.rows() == earlier || (check.rows() != kWatchedRowsMin && check.rows() % kWatchInterval != 0)) return {};
  std::string advice = check.refusal();
  is_warned = !advice.empty();
  if (!is_warned && hinted_.size() < kHintedNamesMax) {
    const std::size_t known = hinted_.size();
    for (std::string& name : check.hinted_names()) hinted_.insert(std::move(name));
    if (hinted_.size() > known) advice = check.hint();
  }
  if (advice.empty()) return {};
  advice_ = topic.empty() ? advice : fmt::format("in '{}', {}", printable(topic, kTopicBytesMax), advice);
  return advice_;
}

std::string SensorColumnWatch::note() const {
  // A file has no topic, and its last rows count too.
  const auto whole = topics_.find("");
  const std::string advice = whole != topics_.end() ? whole->second.check.hint() : advice_;
  return advice.empty() ? "" : "; " + advice;
}

}  // namespace tideline::series
