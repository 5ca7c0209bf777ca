// A loaded model measured on this host: what `tideline profile` does, and planning where a profile is missing.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/measure/measure.h"

namespace tideline {

// The blocks, then what each exit alone needs, within about options.time; with the accuracies that model.yaml gives and the
// inputs that were made up. `engine`: loaded.engine or one with other threads. Errors of measure_profile().
Result<Profile> measure_model(Engine& engine, const LoadedModel& loaded, const MeasureOptions& options);

// The codecs that are measured unless others are named: half, a quarter, and a quarter squeezed.
const std::vector<std::string>& measured_codecs();
// Whether the range codec is measured with those (core/codec/entropy_coded.h).
bool has_entropy_coded_cut(const Chain& chain);

// The same in this process with the threads and the device of `node`, told as steps; within about `time`, answers of codecs
// included.
Result<Profile> measure_here(const LoadedModel& loaded, const Node& node, Millis time, const std::vector<std::string>& codecs,
                             const Control& control);

// If `folder` has inputs of several sizes: measures the smallest, the largest, and one for each doubling between them.
Status add_input_sizes(Engine& engine, const LoadedModel& loaded, const std::string& folder, MeasureOptions options,
                       Profile& profile);

}  // namespace tideline
