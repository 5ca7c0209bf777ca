#include "core/series/reading_parser.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/csv_cells.h"
#include "core/base/encoding.h"
#include "core/base/file_text.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/series/csv_readings.h"
#include "core/series/json_readings.h"
#include "core/series/reading_names.h"
#include "core/series/sensor_column.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

// Of a line or a message: a batch of 50,000 readings.
constexpr std::size_t kRowBytesMax = 1 << 20;
// Of a quoted cell with line breaks.
constexpr int kRowLinesMax = 16;
// So many rows of data in a row that do not fit the fields are no boot messages.
constexpr std::size_t kUnfitRowsMax = 8;
constexpr std::string_view kEncodingAdvice =
    "some bytes are invalid in the text's encoding: set `encoding`, such as windows-1252, or save it as UTF-8";
constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

Reading too_long(std::size_t line) {
  Reading reading{.line = line};
  add_fault(reading, ReadingFault::kMalformed, fmt::format("longer than {} bytes", kRowBytesMax));
  return reading;
}

// The rows of a text that are not blank.
class RowCursor {
 public:
  // In CSV, a quoted cell may span lines, and a comment may be the header.
  RowCursor(std::string_view text, bool is_csv) : text_(text), is_csv_(is_csv) {}

  bool next() {
    while (at_ < text_.size()) {
      line_ = next_line_;
      row_ = text_.substr(at_, row_end() - at_);
      at_ += row_.size() + 1;
      next_line_ += 1 + static_cast<std::size_t>(std::ranges::count(row_, '\n'));
      if (!trim_blanks(row_).empty() && (is_csv_ || (!row_.starts_with('#') && !row_.starts_with("//")))) return true;
    }
    return false;
  }
  std::string_view row() const { return row_; }
  std::size_t line() const { return line_; }

 private:
  std::size_t line_end(std::size_t from) const { return std::min(text_.find('\n', from), text_.size()); }
  std::size_t quotes(std::size_t from, std::size_t to) const {
    return static_cast<std::size_t>(std::ranges::count(text_.substr(from, to - from), '"'));
  }

  // A stray quote must not swallow the rows behind it, so lines are joined only into a row that is well-formed.
  std::size_t row_end() const {
    const std::size_t first = line_end(at_);
    if (!is_csv_ || quotes(at_, first) % 2 == 0) return first;
    std::size_t end = first;
    for (int lines = 1; lines < kRowLinesMax && end < text_.size(); ++lines) {
      const std::size_t from = std::exchange(end, line_end(end + 1));
      if (quotes(from, end) % 2 == 0) continue;
      std::vector<std::string> cells;
      const auto is_one_row = [&](char delimiter) {
        return split_cells(text_.substr(at_, end - at_), delimiter, cells) &&
               !split_cells(text_.substr(at_, first - at_), delimiter, cells);
      };
      return end - at_ <= kRowBytesMax && std::ranges::any_of(std::string_view(",;\t|"), is_one_row) ? end : first;
    }
    return first;
  }

  std::string_view text_;
  bool is_csv_;
  std::size_t at_ = 0;
  std::size_t line_ = 0;
  std::size_t next_line_ = 1;
  std::string_view row_;
};

// Gives each JSON line with its number, or one document with the number 0, until `take` returns false.
Status split_json_text(std::string_view text, std::string_view name,
                       const std::function<bool(std::string_view, std::size_t)>& take) {
  RowCursor rows(text, false);
  // In JSON lines the first line may be cut off. In one indented document, the second line is no JSON by itself.
  RowCursor start = rows;
  const auto is_line = [&] { return start.next() && start.row().size() <= kRowBytesMax && is_json(start.row()); };
  if (!is_line()) {
    if (text.size() <= limits::kConfigFileBytesMax && is_json(text)) {
      (void)take(text, 0);
      return {};
    }
    if (!is_line()) {
      const auto parsed = parse_json(text, name);
      return parsed ? Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected JSON or JSON lines", name)} : parsed.error();
    }
  }
  while (rows.next())
    if (!take(rows.row(), rows.line())) break;
  return {};
}

Status parse_json_text(std::string_view text, std::string_view name, const ReadingFormat& format, const TakeReading& take) {
  return split_json_text(text, name, [&](std::string_view json, std::size_t line) {
    return line > 0 && json.size() > kRowBytesMax ? take(too_long(line)) : read_json(json, line, format, take);
  });
}

// Removes a time in front of the `width` values of a message, as a file without a header has it.
void take_leading_time(std::vector<std::string>& cells, std::size_t width, const ReadingFormat& format, Reading& reading) {
  const auto is_date = [&](const std::string& cell) { return parse_time_cell(cell, {}, format.time_format).has_value(); };
  if (width == 0 || cells.size() != width + 1 || !(is_date(cells[0]) || is_unix_time_cell(cells[0]))) return;
  const std::string text = std::move(cells[0]);
  cells.erase(cells.begin());
  if (format.time == "none") return;
  reading.written = WrittenTime{.text = text, .name = "1"};
  if (is_date(text)) return;
  if (const auto number = NumberReader(format.decimal, '.').read(text)) reading.written->number = number->number;
}

// Is given the readings of a text, with their times as they are written, and the names of the fields. Null: only the names are
// wanted.
using UseWalk = std::function<Status(const SourceClock::Walk&, const std::vector<std::string>&)>;

// The first walk also checks that no window would mix machines.
SourceClock::Walk with_sensor_check(const SourceClock::Walk& walk, const std::vector<std::string>& fields, std::string_view name,
                                    bool is_posted) {
  return [&walk, &fields, name, is_posted, is_checked = false](const TakeReading& take) mutable -> Status {
    if (std::exchange(is_checked, true)) return walk(take);
    SensorColumnCheck check(fields);
    TIDELINE_CHECK_OK(walk([&](const Reading& reading) {
      check.add(reading);
      return take(reading);
    }));
    const std::string refusal = check.refusal();
    if (refusal.empty()) return {};
    const char* const where =
        is_posted ? ". The key belongs in the listener's source. Or post each machine's rows to /v1/readings/TASK/SENSOR"
                  : ". For run and watch, write '{file: FILE, sensor: ...}' in place of FILE; for train, add --readings "
                    "'{sensor: ...}'. Different quantities, such as flow and pressure, need their own columns or one model each";
    return at_line({ErrorCode::kInvalidArgument, refusal + where}, name, 0);
  };
}

std::vector<std::string_view> layout_rows(std::string_view text) {
  std::vector<std::string_view> first;
  for (RowCursor rows(text, true); first.size() < kLayoutRows && rows.next();)
    first.push_back(rows.row().substr(0, kRowBytesMax));
  return first;
}

// Files that were joined have several headers.
void read_csv_columns(std::string_view text, const std::vector<std::string>& wanted,
                      const std::function<void(const std::string&)>& take) {
  std::optional<CsvLayout> layout = find_header_with_any(layout_rows(text), wanted);
  if (!layout) return;
  std::ranges::for_each(layout->columns, take);
  RowCursor rows(text, true);
  for (std::size_t row = 0; row < layout->first_row; ++row) (void)rows.next();
  for (std::vector<std::string> cells; rows.next();) {
    (void)split_cells(rows.row().substr(0, kRowBytesMax), layout->delimiter, cells);
    if (const auto is_header = follow_header(cells, *layout); !is_header || *is_header)
      std::ranges::for_each(is_header ? layout->columns : cells, take);
  }
}

Result<std::vector<std::string>> parse_csv_text(std::string_view text, std::string_view name, const ReadingFormat& format,
                                                const UseWalk& use) {
  auto layout = find_layout(layout_rows(text), format);
  if (!layout) return at_line(layout.error(), name, 0);
  RowCursor rows(text, true);
  for (std::size_t row = 0; row < layout->first_row; ++row) (void)rows.next();
  std::vector<std::string> names = format.fields;
  for (std::size_t i = names.size(); i < layout->fields.size(); ++i) names.push_back(layout->columns[layout->fields[i]]);
  if (!use) return names;

  CsvReadings csv(std::move(*layout), format);
  for (RowCursor all = rows; all.next();)
    if (all.row().size() <= kRowBytesMax) csv.survey(all.row());
  const auto walk = [&](const TakeReading& take) -> Status {
    csv.rewind();
    Reading reading;
    for (RowCursor all = rows; all.next();) {
      const bool is_too_long = all.row().size() > kRowBytesMax;
      if (is_too_long) reading = too_long(all.line());
      const auto is_reading = is_too_long ? Result<bool>(true) : csv.read(all.row(), all.line(), reading);
      if (!is_reading) return at_line(is_reading.error(), name, all.line());
      if (*is_reading && !take(reading)) break;
    }
    return {};
  };
  TIDELINE_CHECK_OK(use(walk, names));
  return names;
}

bool is_damaged(std::string_view text) { return text.find(kReplacementCharacter) != std::string_view::npos; }

struct DecodedText {
  std::string converted, storage;
  std::string_view text;  // UTF-8, in the bytes or in one of the above
  bool has_invalid = false;

  Status decode(std::string_view bytes, std::string_view name, const std::string& encoding) {
    const bool is_stated = !encoding.empty() && marked_encoding(bytes).empty() && known_content(bytes).empty();
    if (is_stated) {
      TIDELINE_TRY(converted, to_utf8(bytes, encoding));
    }
    TIDELINE_TRY(text, text_of(is_stated ? converted : bytes, name, storage));
    // The end-of-file mark of DOS.
    if (text.ends_with('\x1a')) text.remove_suffix(1);
    const bool is_converted = is_stated || marked_encoding(bytes).starts_with("UTF-16");
    has_invalid = is_converted ? is_damaged(text) : !is_utf8(text);
    if (is_converted || !has_invalid) return {};
    TIDELINE_TRY(converted, to_utf8(text, "UTF-8"));
    text = converted;
    return {};
  }
};

// For a text with invalid bytes. They refuse it if they are in a name that is used, or if no reading is usable. In a last row
// without its line end they are a character that is still being written.
SourceClock::Walk with_name_check(const SourceClock::Walk& walk, std::string_view text, std::string_view name) {
  const std::size_t open_line = 1 + static_cast<std::size_t>(std::ranges::count(text, '\n'));
  return [&walk, name, open_line](const TakeReading& take) -> Status {
    Status checked;
    bool has_usable = false, goes_on = true;
    TIDELINE_CHECK_OK(walk([&](Reading reading) {
      const auto label = std::ranges::find_if(reading.labels, is_damaged);
      const std::string& used = label == reading.labels.end() ? reading.sensor : *label;
      if (is_damaged(used) && reading.fault != ReadingFault::kMalformed) {
        const std::string why = fmt::format("the name '{}' is unreadable", printable(used, 40));
        if (reading.line != open_line) checked = at_line({ErrorCode::kInvalidArgument, why}, name, reading.line);
        add_fault(reading, ReadingFault::kMalformed, why);
      }
      if (is_damaged(reading.why)) reading.why += fmt::format("; {}", kEncodingAdvice);
      has_usable = has_usable || reading.fault == ReadingFault::kNone;
      return goes_on = checked && take(reading);
    }));
    return has_usable || !goes_on ? checked : at_line({ErrorCode::kInvalidArgument, "no reading is usable"}, name, 0);
  };
}

bool is_csv_text(std::string_view text) {
  RowCursor rows(text, false);
  return !rows.next() || !looks_like_json(rows.row());
}

Result<std::vector<std::string>> parse_plain_text(std::string_view text, std::string_view name, const ReadingFormat& format,
                                                  const UseWalk& use) {
  if (is_csv_text(text)) return parse_csv_text(text, name, format, use);
  const auto walk = [&](const TakeReading& take) { return parse_json_text(text, name, format, take); };
  TIDELINE_CHECK_OK(use ? use(walk, format.fields) : walk([](const Reading&) { return false; }));
  return format.fields;
}

Result<std::vector<std::string>> parse_text(std::string_view bytes, std::string_view name, const ReadingFormat& format,
                                            const UseWalk& use) {
  DecodedText decoded;
  TIDELINE_CHECK_OK(decoded.decode(bytes, name, format.encoding));
  if (!decoded.has_invalid) return parse_plain_text(decoded.text, name, format, use);
  // Errors of the readings' times and machines have other causes.
  Status used;
  auto names = parse_plain_text(decoded.text, name, format, [&](const SourceClock::Walk& walk, const auto& fields) -> Status {
    if (const auto field = std::ranges::find_if(fields, is_damaged); field != fields.end())
      return at_line({ErrorCode::kInvalidArgument, fmt::format("the name '{}' is unreadable", printable(*field, 40))}, name, 0);
    if (!use) return {};
    const SourceClock::Walk checked = with_name_check(walk, decoded.text, name);
    Status walked;
    used = use([&](const TakeReading& take) { return walked = checked(take); }, fields);
    return walked;
  });
  if (!names) return Error{names.error().code, fmt::format("{}; {}", names.error().message, kEncodingAdvice)};
  TIDELINE_CHECK_OK(used);
  return names;
}

void walk_message(std::string_view payload, const ReadingFormat& format, const TakeReading& take) {
  if (payload.size() > kRowBytesMax) return (void)take(too_long(0));
  if (payload.starts_with(kByteOrderMark)) payload.remove_prefix(kByteOrderMark.size());
  // Firmware often sends a C string with its end.
  while (payload.ends_with('\n') || payload.ends_with('\r') || payload.ends_with('\0')) payload.remove_suffix(1);
  if (looks_like_json(payload)) return (void)read_json(payload, 0, format, take);
  const std::size_t width = format.fields.empty() ? format.width : format.fields.size();
  const std::size_t found = payload.find_first_of(payload.find_first_of(";\t") != std::string_view::npos ? ";\t" : ",");
  const char delimiter = found == std::string_view::npos ? ' ' : payload[found];
  std::vector<std::string> cells;
  (void)split_cells(payload, delimiter, cells);
  Reading reading;
  // One value may have a decimal comma or spaces in it.
  const bool is_single = width == 1 && is_value_cell(payload);
  if (!is_single) take_leading_time(cells, width, format, reading);
  if (width == 1 && cells.size() != 1) (void)split_cells(payload, '\0', cells);
  if (!format.sensor.empty() || (!format.time.empty() && format.time != "none"))
    add_fault(reading, ReadingFault::kMalformed, "expected a JSON object, since `time` or `sensor` names a key");
  NumberReader numbers(format.decimal, '.');
  for (std::size_t i = 0; i < cells.size(); ++i) {
    const auto value = numbers.read(cells[i]);
    if (!value) add_fault(reading, ReadingFault::kMalformed, value.error().message);
    if (value) add_value(reading, *value, cells.size() == format.fields.size() ? format.fields[i] : "", cells[i]);
  }
  (void)take(reading);
}

}  // namespace

Result<std::vector<std::string>> parse_readings(std::string_view bytes, std::string_view name, const ReadingFormat& format,
                                                const TakeReading& take) {
  SourceClock clock(format);
  return parse_readings(bytes, name, format, clock, {}, take);
}

Result<std::vector<std::string>> parse_readings(std::string_view bytes, std::string_view name, const ReadingFormat& format,
                                                SourceClock& clock, const ReadingArrival& arrival, const TakeReading& take) {
  const bool may_mix = format.has_long_windows && !format.is_one_sensor;
  return parse_text(bytes, name, format, [&](const SourceClock::Walk& walk, const std::vector<std::string>& fields) {
    return clock.resolve_all(may_mix ? with_sensor_check(walk, fields, name, arrival.at.has_value()) : walk, name, arrival, take);
  });
}

Result<std::vector<std::string>> parse_field_names(std::string_view bytes, std::string_view name, const ReadingFormat& format) {
  return parse_text(bytes, name, format, nullptr);
}

bool has_only_names(std::string_view bytes, const std::string& encoding, const std::string& wanted,
                    const std::vector<std::string>& allowed) {
  DecodedText decoded;
  if (!decoded.decode(bytes, "", encoding)) return false;
  bool has_wanted = false, has_other = false;
  const auto take = [&](const std::string& name) {
    if (is_same_name(name, wanted))
      has_wanted = true;
    else if (std::ranges::none_of(allowed, [&](const std::string& each) { return is_same_name(each, name); }))
      has_other = true;
  };
  const auto take_keys = [&](std::string_view json, std::size_t line) {
    if (line == 0 || json.size() <= kRowBytesMax) read_json_keys(json, take);
    return !has_other;
  };
  if (is_csv_text(decoded.text))
    read_csv_columns(decoded.text, {wanted}, take);
  else if (!split_json_text(decoded.text, "", take_keys))
    return false;
  return has_wanted && !has_other;
}

void parse_message(std::string_view payload, const ReadingFormat& format, SourceClock& clock, const ReadingArrival& arrival,
                   const TakeReading& take) {
  const auto walk = [&](const TakeReading& each) {
    walk_message(payload, format, each);
    return Status();
  };
  const Status resolved = clock.resolve_all(walk, {}, arrival, take);
  if (resolved) return;
  walk_message(payload, format, [&](Reading reading) {
    add_fault(reading, ReadingFault::kMalformed, resolved.error().message);
    return take(reading);
  });
}

struct ReadingStream::State {
  std::string name;
  ReadingFormat format;
  TakeReading take;
  SourceClock clock{format};
  ReadingArrival arrival = {};  // of the latest piece
  std::string partial = {};     // the line that has not ended yet
  bool is_skipping = false;     // the rest of a line that is too long
  std::size_t line = 0;
  bool is_stopped = false;
  bool is_json = false;
  std::optional<CsvReadings> csv = {};
  std::vector<std::pair<std::string, std::size_t>> first = {};  // rows and their lines, until the layout is known
  std::optional<CsvLayout> candidate = {};                      // of the last of them alone, until the next confirms it
  std::size_t unfit = 0;                                        // rows of data in a row that fit no layout

  Status give(Reading reading) {
    if (format.encoding.empty() ? !is_utf8(reading.sensor) : is_damaged(reading.sensor))
      add_fault(reading, ReadingFault::kMalformed, kEncodingAdvice);
    if (const Status resolved = clock.resolve(reading, arrival); !resolved) return at_line(resolved.error(), name, reading.line);
    is_stopped = is_stopped || !take(reading);
    return {};
  }

  Status read_csv(std::string_view row, std::size_t row_line) {
    Reading reading;
    const auto is_reading = csv->read(row, row_line, reading);
    if (!is_reading) return at_line(is_reading.error(), name, row_line);
    return *is_reading ? give(std::move(reading)) : Status();
  }

  Status begin_csv() {
    auto layout = find_layout(first_rows(), format);
    if (!layout) return at_line(layout.error(), name, 0);
    csv.emplace(std::move(*layout), format);
    for (std::size_t i = csv->layout().first_row; i < first.size(); ++i) csv->survey(first[i].first);
    csv->rewind();
    for (std::size_t i = csv->layout().first_row; i < first.size(); ++i)
      TIDELINE_CHECK_OK(read_csv(first[i].first, first[i].second));
    first.clear();
    return {};
  }

  Status end_line() {
    ++line;
    std::string whole = std::exchange(partial, {});
    if (!format.encoding.empty()) {
      TIDELINE_TRY(whole, to_utf8(whole, format.encoding));
    }
    std::string_view row = whole;
    if (line == 1 && row.starts_with(kByteOrderMark)) row.remove_prefix(kByteOrderMark.size());
    while (row.ends_with('\r')) row.remove_suffix(1);
    if (std::exchange(is_skipping, false) || is_stopped || trim_blanks(row).empty()) return {};
    if (csv) return read_csv(row, line);
    is_json = is_json || (looks_like_json(row) && series::is_json(row));
    if (is_json) {
      Status given;
      (void)read_json(row, line, format, [&](const Reading& reading) {
        given = give(reading);
        return given && !is_stopped;
      });
      return given;
    }
    first.emplace_back(row, line);
    if (is_data_row(row)) return try_layout(row);
    candidate.reset();
    unfit = 0;
    return first.size() >= kLayoutRows ? begin_csv() : Status();
  }

  // A serial port begins with boot messages or in the middle of a row. So without a header, the layout is that of the first row
  // that is just the fields, or of the first two that agree.
  Status try_layout(std::string_view row) {
    if (const auto whole = find_layout(first_rows(), format); whole && whole->has_header) return begin_csv();
    const std::optional<CsvLayout> previous = std::exchange(candidate, std::nullopt);
    auto alone = find_layout(std::span(&row, 1), format);
    if (!alone) return ++unfit >= kUnfitRowsMax || first.size() >= kLayoutRows ? begin_csv() : Status();
    unfit = 0;
    const bool is_confirmed = previous && previous->delimiter == alone->delimiter && previous->columns == alone->columns;
    const bool is_plain = alone->columns.size() == alone->fields.size() + (alone->times.presumed ? 1 : 0);
    candidate = std::move(*alone);
    return is_confirmed || is_plain || first.size() >= kLayoutRows ? begin_without_header(is_confirmed ? 2 : 1) : Status();
  }

  // `fitting`: how many of the last rows have the candidate's layout.
  Status begin_without_header(std::size_t fitting) {
    const std::size_t begin = first.size() - fitting;
    // A header with other names is a mistake in `fields`, since the order of its columns is unknown.
    if (std::vector<std::string> cells; begin > 0 && candidate->columns.size() > 1) {
      (void)split_cells(first[begin - 1].first, candidate->delimiter, cells);
      if (cells.size() == candidate->columns.size() && std::ranges::none_of(cells, is_value_cell)) return begin_csv();
    }
    csv.emplace(std::move(*candidate), format);
    for (std::size_t i = begin; i < first.size(); ++i) csv->survey(first[i].first);
    for (const auto& [row, row_line] : std::exchange(first, {}))
      if (is_data_row(row)) TIDELINE_CHECK_OK(read_csv(row, row_line));
    return {};
  }

  std::vector<std::string_view> first_rows() const {
    std::vector<std::string_view> rows;
    for (const auto& row : first) rows.push_back(row.first);
    return rows;
  }
};

ReadingStream::ReadingStream(std::string name, ReadingFormat format, TakeReading take)
    : state_(new State{.name = std::move(name), .format = std::move(format), .take = std::move(take)}) {}

ReadingStream::~ReadingStream() = default;

Status ReadingStream::add(std::string_view piece, const ReadingArrival& arrival) {
  State& state = *state_;
  state.arrival = {.at = arrival.at, .wall_ms = arrival.wall_ms};
  while (!piece.empty() && !state.is_stopped) {
    const std::size_t end = std::min(piece.find('\n'), piece.size());
    if (!state.is_skipping && state.partial.size() + end > kRowBytesMax) {
      state.is_skipping = true;
      state.is_stopped = !state.take(too_long(state.line + 1));
    }
    if (!state.is_skipping) state.partial += piece.substr(0, end);
    if (end == piece.size()) break;
    piece.remove_prefix(end + 1);
    TIDELINE_CHECK_OK(state.end_line());
  }
  return {};
}

Status ReadingStream::end() {
  TIDELINE_CHECK_OK(state_->end_line());
  if (state_->first.empty() || state_->is_json || state_->is_stopped) return {};
  return state_->candidate ? state_->begin_without_header(1) : state_->begin_csv();
}

}  // namespace tideline::series
