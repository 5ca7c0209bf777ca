// What a model answers to one photo, run whole in this process: for commands that show a person whether it was read right.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline::app {

struct PhotoAnswer {
  std::string json;                // as answer.json (docs/internals/formats/run-output.md)
  std::vector<std::string> found;  // "2 x person", the most frequent first; of a classifier "tabby cat 82 %"
  std::vector<std::string> notes;  // what is odd about the answer
  std::string picture;             // a JPEG with the answer drawn on it
};
Result<PhotoAnswer> answer_photo(const std::string& model, const std::string& config, const std::string& photo, int threads,
                                 const Control& control);

// The same for an array or the first window of a WAV file, without a picture.
Result<PhotoAnswer> answer_sample(const std::string& model, const std::string& config, const std::string& sample, int threads,
                                  const Control& control);

}  // namespace tideline::app
