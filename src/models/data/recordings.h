// Data sets from recordings of sensors: "csv:FOLDER" or "csv:FILE" (docs/formats/job.md#recordings). Windows are parsed, cut and
// normalised by the code that serves the model, so none spans two files, two sensors or a gap. Thread-safe.
//
//   TIDELINE_TRY(const DataSet data, read_recordings("csv:walks", {.input = section, .label = "activity"}, {}, classes, input));
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/yaml.h"
#include "core/series/reading.h"
#include "core/series/reading_rules.h"
#include "models/data/targets.h"
#include "models/signal/signal_section.h"

namespace tideline::train {

inline constexpr std::string_view kRecordingsPrefix = "csv:";
// Readings that a forecast predicts.
inline constexpr std::size_t kHorizonMax = 16'384;

struct RecordingOptions {
  SignalSection input;     // of a series; without field names, the numeric columns of the first file
  std::string label = {};  // the column with the class, or with the mark of an anomaly; empty: the folders are the classes
  series::ReadingFormat format = {};  // its fields and labels are not used
  series::ReadingRules rules = {};    // its ranges and rate are not used: they are those of `input`
};

// Reads the keys that say how files are parsed: time, sensor, gap, invalid, decimal and dates.
Status read_recording_keys(YamlMap& map, RecordingOptions& options);
// Those that are set, as a JSON object.
std::string write_recording_keys(const RecordingOptions& options);

// Samples as `model_input` takes them, in float32. A window has the class of its last reading, and is anomalous if any reading
// is. Classes are numbered as `classes` lists them, or else in the order of their names. Unusable readings and files of other
// kinds are counted in the notes. kInvalidArgument names the file and the setting, also when there is no window.
Result<DataSet> read_recordings(const std::string& where, const RecordingOptions& options, const Target& target,
                                std::span<const std::string> classes, const TensorSpec& model_input);

// What a job may leave to the data.
struct RecordingSurvey {
  std::vector<std::string> fields;
  std::vector<std::string> classes;  // sorted
  // Over all windows, for each field. A field that never changes has a std of 1.
  std::vector<float> mean, std;
  std::vector<float> target_mean, target_std;
};
// Of several data sets together, one file in memory at a time. Errors as read_recordings().
Result<RecordingSurvey> survey_recordings(std::span<const std::string> wheres, const RecordingOptions& options,
                                          const Target& target);

}  // namespace tideline::train
