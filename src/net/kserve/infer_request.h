// The body of an inference request: JSON, optionally followed by binary tensors. Pure; thread-safe.
//
//   TIDELINE_TRY(kserve::InferRequest request, kserve::parse_infer_request(body, http.header(kserve::kHeaderLength)));
//   TIDELINE_TRY(std::vector<Tensor> inputs, kserve::arrange_inputs(std::move(request.inputs), declared));
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"

namespace tideline::kserve {

// The HTTP header with the length of the JSON in front of binary tensors.
inline constexpr const char* kHeaderLength = "Inference-Header-Content-Length";

struct RequestedOutput {
  std::string name;
  std::optional<bool> is_binary = {};  // nothing: as InferRequest::has_binary_outputs
};

struct InferRequest {
  std::optional<std::string> id = {};
  std::vector<Tensor> inputs = {};            // BYTES is DType::kString
  std::vector<std::string> json_inputs = {};  // the names of those whose data came as JSON
  std::vector<RequestedOutput> outputs = {};  // empty: all
  bool has_binary_outputs = false;
  std::optional<Millis> timeout = {};
};

// `header_length`: the value of kHeaderLength; empty: the body is all JSON. Unknown keys and custom parameters are ignored, as
// the protocol allows; parameters of Triton's extensions that would change the result are refused. Every error is
// kInvalidArgument. Tensors take at most four times the body's size.
Result<InferRequest> parse_infer_request(std::string_view body, std::string_view header_length);

// Triton's raw binary request, which has a header length of 0: the body is the only input, and all outputs are binary.
Result<InferRequest> raw_infer_request(std::string_view body, const std::vector<TensorSpec>& declared);

// The file in a BYTES input of one element, which is base64 if it came as JSON. kInvalidArgument for anything else.
Result<Buffer> file_in(const Tensor& input, bool is_json);

// `given` in the order of `declared`. kInvalidArgument names an input that is unknown, missing, or of another type or shape.
Result<std::vector<Tensor>> arrange_inputs(std::vector<Tensor> given, const std::vector<TensorSpec>& declared);

struct SelectedOutput {
  std::size_t position = 0;  // among the model's outputs
  bool is_binary = false;
};
// kInvalidArgument names an output that the model lacks.
Result<std::vector<SelectedOutput>> select_outputs(const InferRequest& request, const std::vector<TensorSpec>& declared);

}  // namespace tideline::kserve
