#include "models/engine/openvino/api.h"

#include <array>
#include <mutex>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/engine/device_library.h"

namespace tideline::openvino {
namespace {

// By its full name: the numbers of element types have changed between releases.
constexpr std::string_view kLibrary = "libopenvino_c.so.2651";

constexpr std::array<std::pair<DType, int>, 13> kElementTypes{{{DType::kBool, 1},
                                                               {DType::kBfloat16, 2},
                                                               {DType::kFloat16, 3},
                                                               {DType::kFloat32, 4},
                                                               {DType::kFloat64, 5},
                                                               {DType::kInt8, 7},
                                                               {DType::kInt16, 8},
                                                               {DType::kInt32, 9},
                                                               {DType::kInt64, 10},
                                                               {DType::kUint8, 16},
                                                               {DType::kUint16, 17},
                                                               {DType::kUint32, 18},
                                                               {DType::kUint64, 19}}};

Result<Api> bind_api() {
  TIDELINE_TRY(const SharedLibrary library, open_device_library("openvino", kLibrary));
  Api api{};
  TIDELINE_CHECK_OK(library.bind("ov_get_last_err_msg", api.get_last_err_msg));
  TIDELINE_CHECK_OK(library.bind("ov_free", api.free));
  TIDELINE_CHECK_OK(library.bind("ov_get_openvino_version", api.get_openvino_version));
  TIDELINE_CHECK_OK(library.bind("ov_version_free", api.version_free));
  TIDELINE_CHECK_OK(library.bind("ov_core_create", api.core_create));
  TIDELINE_CHECK_OK(library.bind("ov_core_free", api.core_free));
  TIDELINE_CHECK_OK(library.bind("ov_core_get_available_devices", api.core_get_available_devices));
  TIDELINE_CHECK_OK(library.bind("ov_available_devices_free", api.available_devices_free));
  TIDELINE_CHECK_OK(library.bind("ov_core_get_property", api.core_get_property));
  TIDELINE_CHECK_OK(library.bind("ov_core_read_model_from_memory_buffer", api.core_read_model_from_memory_buffer));
  TIDELINE_CHECK_OK(library.bind("ov_core_compile_model", api.core_compile_model));
  TIDELINE_CHECK_OK(library.bind("ov_model_free", api.model_free));
  TIDELINE_CHECK_OK(library.bind("ov_compiled_model_inputs_size", api.compiled_model_inputs_size));
  TIDELINE_CHECK_OK(library.bind("ov_compiled_model_outputs_size", api.compiled_model_outputs_size));
  TIDELINE_CHECK_OK(library.bind("ov_compiled_model_input_by_name", api.compiled_model_input_by_name));
  TIDELINE_CHECK_OK(library.bind("ov_compiled_model_create_infer_request", api.compiled_model_create_infer_request));
  TIDELINE_CHECK_OK(library.bind("ov_compiled_model_free", api.compiled_model_free));
  TIDELINE_CHECK_OK(library.bind("ov_output_const_port_free", api.output_const_port_free));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_set_input_tensor_by_index", api.infer_request_set_input_tensor_by_index));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_get_output_tensor_by_index", api.infer_request_get_output_tensor_by_index));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_start_async", api.infer_request_start_async));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_wait", api.infer_request_wait));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_cancel", api.infer_request_cancel));
  TIDELINE_CHECK_OK(library.bind("ov_infer_request_free", api.infer_request_free));
  TIDELINE_CHECK_OK(library.bind("ov_tensor_create_from_host_ptr", api.tensor_create_from_host_ptr));
  TIDELINE_CHECK_OK(library.bind("ov_tensor_get_shape", api.tensor_get_shape));
  TIDELINE_CHECK_OK(library.bind("ov_tensor_get_element_type", api.tensor_get_element_type));
  TIDELINE_CHECK_OK(library.bind("ov_tensor_data", api.tensor_data));
  TIDELINE_CHECK_OK(library.bind("ov_tensor_free", api.tensor_free));
  TIDELINE_CHECK_OK(library.bind("ov_shape_free", api.shape_free));
  return api;
}

// Without the lines that name source files of OpenVINO's build.
std::string without_sources(std::string_view message) {
  std::string text;
  for (const std::string& line : split(message, '\n')) {
    const bool is_source = line.starts_with("Exception from ") || (line.starts_with("Check '") && line.ends_with(':'));
    if (line.empty() || is_source) continue;
    text += (text.empty() ? "" : " ") + line;
  }
  return printable(text, 300);
}

}  // namespace

Result<const Api*> Api::get() {
  static std::mutex mutex;
  static std::optional<Api> loaded;
  const std::lock_guard lock(mutex);
  if (!loaded) {
    TIDELINE_TRY(loaded, bind_api());
  }
  return &*loaded;
}

Status Api::check(int status, std::string_view doing, ErrorCode code) const {
  if (status == 0) return {};
  const Owned<const char> message(get_last_err_msg(), free);
  const std::string text = message ? without_sources(message.get()) : fmt::format("error {}", status);
  if (text.find("bad_alloc") != std::string::npos || text.find("Failed to allocate") != std::string::npos)
    code = ErrorCode::kOverloaded;
  return Error{code, fmt::format("{} with OpenVINO: {}", doing, text)};
}

std::optional<int> element_type_of(DType dtype) {
  for (const auto& [ours, theirs] : kElementTypes)
    if (ours == dtype) return theirs;
  return std::nullopt;
}

DType dtype_of_element(int type) {
  for (const auto& [ours, theirs] : kElementTypes)
    if (theirs == type) return ours;
  return DType::kUndefined;
}

}  // namespace tideline::openvino
