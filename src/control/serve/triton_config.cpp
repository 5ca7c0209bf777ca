#include "control/serve/triton_config.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>
#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/text_format.h>
#include <triton_config.pb.h>

#include "core/base/text.h"

namespace tideline::serve {
namespace {

struct FirstParseError : google::protobuf::io::ErrorCollector {
#if GOOGLE_PROTOBUF_VERSION >= 4022000
  void RecordError(int line, int /*column*/, absl::string_view message) override {
#else
  void AddError(int line, int /*column*/, const std::string& message) override {
#endif
    if (text.empty()) text = fmt::format("line {}: {}", line + 1, printable(std::string(message), 200));
  }

  std::string text;
};

Status check_triton_features(const triton::ModelConfig& config) {
  struct Choice {
    std::string_view field, value, served;
  };
  for (const auto& [field, value, served] :
       {Choice{"backend", config.backend(), "onnxruntime"}, Choice{"platform", config.platform(), "onnxruntime_onnx"},
        Choice{"runtime", config.runtime(), "libtriton_onnxruntime.so"}})
    if (!value.empty() && value != served)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("`{}` is '{}', and only '{}' is served", field, printable(value), served)};
  const auto has_reshape = [](const auto& tensors) { return std::ranges::any_of(tensors, &triton::Settings::has_reshape); };
  for (const auto& [field, is_used] :
       {std::pair<std::string_view, bool>{"sequence_batching", config.has_sequence_batching()},
        {"ensemble_scheduling", config.has_ensemble_scheduling()},
        {"model_repository_agents", config.has_model_repository_agents()},
        {"model_operations", config.has_model_operations()},
        {"batch_input", !config.batch_input().empty()},
        {"batch_output", !config.batch_output().empty()},
        {"cc_model_filenames", !config.cc_model_filenames().empty()},
        {"reshape", has_reshape(config.input()) || has_reshape(config.output())},
        {"allow_ragged_batch", std::ranges::any_of(config.input(), &triton::Settings::allow_ragged_batch)}})
    if (is_used)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("`{}` is not supported, and results could differ from Triton's: remove it to serve the ONNX "
                               "file as it is",
                               field)};
  return {};
}

}  // namespace

Result<TritonConfig> parse_triton_config(std::string_view text) {
  if (text.size() > kTritonConfigBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("it has more than {} bytes", kTritonConfigBytesMax)};
  FirstParseError mistake;
  google::protobuf::TextFormat::Parser parser;
  parser.RecordErrorsTo(&mistake);
  parser.SetRecursionLimit(kTritonConfigDepthMax);
  triton::ModelConfig parsed;
  const bool is_parsed = parser.ParseFromString(std::string(text), &parsed);
  // First, because the schema lacks the contents of the refused settings, so the parser stops within them.
  TIDELINE_CHECK_OK(check_triton_features(parsed));
  if (!is_parsed || !mistake.text.empty()) return Error{ErrorCode::kInvalidArgument, mistake.text};

  TritonConfig config{.name = parsed.name(),
                      .model_file = parsed.default_model_filename().empty() ? "model.onnx" : parsed.default_model_filename(),
                      .states_backend = !parsed.backend().empty() || !parsed.platform().empty()};
  if (!config.states_backend && !config.model_file.ends_with(".onnx"))
    return Error{ErrorCode::kUnsupported,
                 fmt::format("`default_model_filename` is '{}', and only ONNX models are served", printable(config.model_file))};
  if (!parsed.has_version_policy()) return config;
  const triton::VersionPolicy& policy = parsed.version_policy();
  config.latest =
      policy.has_all() || policy.has_specific() ? std::numeric_limits<std::uint64_t>::max() : policy.latest().num_versions();
  if (policy.has_specific()) config.specific.emplace(policy.specific().versions().begin(), policy.specific().versions().end());
  return config;
}

}  // namespace tideline::serve
