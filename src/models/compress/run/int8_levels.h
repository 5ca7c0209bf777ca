// Int8Levels: the int8 forms of one model, for a caller that judges them itself. Not thread-safe.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "models/compress/method.h"

namespace tideline::compression {

class Int8Levels {
 public:
  // `original` was made from `arguments`, and must outlive the result, as must `control`. kUnsupported if int8 applies to no
  // layer.
  static Result<std::unique_ptr<Int8Levels>> open(const LoadedModel& original, const ModelArguments& arguments,
                                                  std::vector<Sample> samples, const Control& control);
  Int8Levels();
  ~Int8Levels();
  Int8Levels(const Int8Levels&) = delete;
  Int8Levels& operator=(const Int8Levels&) = delete;

  // Step 0 has no sensitive layer in float, and each further step has more.
  std::size_t steps() const { return compressor_->levels(); }
  // At most once for each. Candidate::onnx has equal weights only once.
  Result<Candidate> make(std::size_t step);

 private:
  struct Source;
  std::unique_ptr<Source> source_;
  std::unique_ptr<Compressor> compressor_;  // refers to it
};

}  // namespace tideline::compression
