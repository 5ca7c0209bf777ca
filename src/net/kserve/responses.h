// The protocol's responses. Pure; thread-safe. Text that is not UTF-8 gets replacement characters.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "core/tensor/tensor.h"
#include "net/http/server.h"
#include "net/kserve/infer_request.h"

namespace tideline::kserve {

// {"error": message}. Statuses 429 and 503 come with Retry-After.
http::Response error_response(int status, std::string_view message);
http::Response json_response(const nlohmann::ordered_json& body, int status = 200);

struct ModelDescription {
  std::string name;
  std::vector<std::string> versions;
  std::vector<TensorSpec> inputs;
  std::vector<TensorSpec> outputs;
  std::string metadata = {};  // the parameter of that name in the configuration; empty: none
};
// A tensor of unknown rank has the shape [-1].
http::Response model_metadata(const ModelDescription& model);
// The same in the form of Triton's model configuration, which many of its clients read first.
http::Response model_config(const ModelDescription& model);

// `head`: the members in front of "outputs"; not empty. REQUIRES: the selected outputs have types of the protocol, and
// valid data.
http::Response infer_response(const nlohmann::ordered_json& head, const std::vector<Tensor>& outputs,
                              const std::vector<SelectedOutput>& selected);

}  // namespace tideline::kserve
