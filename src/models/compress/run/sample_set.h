// The samples of a compression: from files or a labelled data set, divided into those that methods see and held-out ones.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/compress/sample.h"
#include "models/load/load.h"

namespace tideline::compression {

// Enough to resolve a loss of 1 % on the held-out quarter.
inline constexpr std::size_t kDefaultInputSamples = 1000;

struct SampleSources {
  std::string input;       // a folder of images or arrays
  std::string data;        // as read_data() takes it; beside `input` it is the held-out set
  std::string test_input;  // held-out; without one of these two, a quarter of `input` or `data` is
  std::string test_data;
  std::optional<std::size_t> most = {};  // of `input` or `data`
  std::optional<double> mean = {};       // of byte samples in a data set
  std::optional<double> std = {};
};

struct SampleSet {
  std::vector<Sample> training;
  std::vector<Sample> held_out;
  double file_bytes = 0;  // mean size of the held-out files; 0 for a data set
  std::vector<std::string> notes;
};

// kInvalidArgument for sources that exclude each other, or for none.
Status check_sources(const SampleSources& sources);
// Neither part is empty. Fewer samples are taken, with a note, where they would not fit in memory.
Result<SampleSet> read_samples(const LoadedModel& loaded, const SampleSources& sources, const Control& control);

// From the tensors of cut 0. kInvalidArgument if they hold NaN or infinity.
Result<Sample> sample_of(const LoadedModel& loaded, std::vector<Tensor> tensors);

// Whether position `index` of `count` is held out: every fourth of 20 consecutive runs. Neighbouring frames of a video are alike,
// so single frames would not be held out in earnest.
bool is_held_out(std::size_t index, std::size_t count);

}  // namespace tideline::compression
