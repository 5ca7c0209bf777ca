#include "net/kserve/responses.h"

#include <iterator>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "net/kserve/datatype.h"
#include "net/kserve/tensor_json.h"

namespace tideline::kserve {
namespace {

using Json = nlohmann::ordered_json;

constexpr const char* kPlatform = "onnx_onnxv1";

std::string dumped(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

Json shape_json(const TensorSpec& spec) { return has_rank(spec.shape) ? Json(spec.shape) : Json::array({kUnknownDim}); }

Json metadata_of(const std::vector<TensorSpec>& specs) {
  Json list = Json::array();
  for (const TensorSpec& spec : specs)
    list.push_back({{"name", spec.name}, {"datatype", datatype_name(spec.dtype)}, {"shape", shape_json(spec)}});
  return list;
}

Json config_of(const std::vector<TensorSpec>& specs) {
  Json list = Json::array();
  for (const TensorSpec& spec : specs) {
    const std::string_view type = spec.dtype == DType::kString ? "STRING" : datatype_name(spec.dtype);
    list.push_back({{"name", spec.name}, {"data_type", fmt::format("TYPE_{}", type)}, {"dims", shape_json(spec)}});
  }
  return list;
}

}  // namespace

http::Response json_response(const Json& body, int status) { return {.status = status, .body = dumped(body)}; }

http::Response error_response(int status, std::string_view message) {
  http::Response response = json_response({{"error", message}}, status);
  if (status == 429 || status == 503) response.headers.emplace_back("Retry-After", "1");
  return response;
}

http::Response model_metadata(const ModelDescription& model) {
  return json_response({{"name", model.name},
                        {"versions", model.versions},
                        {"platform", kPlatform},
                        {"inputs", metadata_of(model.inputs)},
                        {"outputs", metadata_of(model.outputs)}});
}

http::Response model_config(const ModelDescription& model) {
  // A batch size of 0 says that the dimensions are complete.
  Json config{{"name", model.name},
              {"platform", "onnxruntime_onnx"},
              {"max_batch_size", 0},
              {"input", config_of(model.inputs)},
              {"output", config_of(model.outputs)}};
  if (!model.metadata.empty()) config["parameters"]["metadata"]["string_value"] = model.metadata;
  return json_response(config);
}

http::Response infer_response(const Json& head, const std::vector<Tensor>& outputs, const std::vector<SelectedOutput>& selected) {
  http::Response response{.body = dumped(head)};
  std::string& body = response.body;
  body.pop_back();
  body += R"(,"outputs":[)";
  std::optional<std::size_t> binary_bytes;
  for (const SelectedOutput& output : selected) {
    const Tensor& tensor = outputs[output.position];
    if (&output != &selected.front()) body += ',';
    fmt::format_to(std::back_inserter(body), R"({{"name":{},"datatype":"{}","shape":[{}],)", dumped(tensor.spec.name),
                   datatype_name(tensor.spec.dtype), fmt::join(tensor.spec.shape, ","));
    if (output.is_binary) {
      fmt::format_to(std::back_inserter(body), R"("parameters":{{"binary_data_size":{}}})", tensor.data.size());
      binary_bytes = binary_bytes.value_or(0) + tensor.data.size();
    } else {
      body += R"("data":)";
      if (const std::size_t replaced = append_tensor_data(view(tensor), body); replaced > 0)
        fmt::format_to(std::back_inserter(body), R"(,"parameters":{{"replaced_values":{}}})", replaced);
    }
    body += '}';
  }
  body += "]}";
  if (!binary_bytes) return response;
  response.type = "application/octet-stream";
  response.headers.emplace_back(kHeaderLength, std::to_string(body.size()));
  body.reserve(body.size() + *binary_bytes);
  for (const SelectedOutput& output : selected)
    if (const Buffer& data = outputs[output.position].data; output.is_binary && !data.empty())
      body.append(reinterpret_cast<const char*>(data.data()), data.size());
  return response;
}

}  // namespace tideline::kserve
