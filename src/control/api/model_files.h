// A model with everything that a node needs to measure it as it is measured here: the question, and the bytes that it names.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "core/base/byte_range.h"
#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/platform/byte_source.h"
#include "models/load/load.h"
#include "net/wire/messages.h"

namespace tideline {

struct ModelFiles {
  wire::MeasureModel question;  // without codecs and time
  struct Content {
    ByteSource bytes;
    std::vector<ByteRange> tensors;  // of external data
  };
  std::map<Sha256, Content> contents;
};

// The sample that nodes measure: a synthetic one, with the `constants` of model.yaml. Errors of reading.
Result<std::vector<Tensor>> profiled_sample(const ModelArguments& arguments, const LoadedModel& loaded);

// With that sample. Reads the files that `arguments` name once more; `loaded` is what became of them. Errors of reading.
// REQUIRES: none of them was standard input.
Result<ModelFiles> model_files(const ModelArguments& arguments, const LoadedModel& loaded);

// Some blocks as a model of their own, with those of `values` that they read.
Result<ModelFiles> piece_files(const LoadedModel& loaded, std::uint32_t first_block, std::uint32_t last_block,
                               const std::vector<Tensor>& values);

}  // namespace tideline
