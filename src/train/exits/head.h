// The head of an exit that is added to a trained classifier: a pool that brings a feature map to at most 8x8 and has no weights,
// then a 3x3 convolution of 32 channels, a second pool and one fully connected layer; of a row of features the last one alone.
// And its place in the ONNX file. Pure.
//
//   const std::string head = *make_head({5, 15, 15}, 10, 1);                        // trains by itself on what the pool makes
//   TIDELINE_TRY(const std::string whole, with_head(trunk, "conv1.pool", {5, 15, 15}, head, "exit1"));
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

// `features`: of one sample at the cut, {channels, height, width} or {count}. kUnsupported for others.
Status check_features(const std::vector<std::int64_t>& features);

// An ONNX model from what the first pool makes to probabilities, with seeded weights. REQUIRES: check_features() is good.
Result<std::string> make_head(const std::vector<std::int64_t>& features, std::int64_t classes, std::uint64_t seed);

// `onnx` with such a head, trained or not, behind the tensor `cut`, and one more output, `exit`. All else in the file stays.
// kUnsupported for files that are too old for the head's operators.
Result<std::string> with_head(std::string_view onnx, const std::string& cut, const std::vector<std::int64_t>& features,
                              std::string_view head, const std::string& exit);

// The tensor in with_head()'s answer that the head reads: what it is trained on where the rest stays as it is.
std::string head_input(const std::string& cut, const std::vector<std::int64_t>& features, const std::string& exit);

// The model with logarithms in place of the probabilities of that exit, for output steps that begin with a softmax.
std::string with_logarithmic_exit(const std::string& onnx, const std::string& exit);

}  // namespace tideline::train
