// The part of OpenVINO's C interface that the engine uses, bound at run time so that a build needs nothing of OpenVINO. The
// declarations are those of the release that tools/setup pins. Thread-safe. Include only from engine/openvino/*.cpp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline::openvino {

// Opaque.
struct CoreHandle;
struct ModelHandle;
struct CompiledHandle;
struct PortHandle;
struct RequestHandle;
struct TensorHandle;

struct Shape {
  std::int64_t rank = 0;
  std::int64_t* dims = nullptr;
};
struct Version {
  const char* build = nullptr;
  const char* description = nullptr;
};
struct DeviceList {
  char** names = nullptr;
  std::size_t size = 0;
};

// Each member is the function "ov_" + its name. Those that return int return 0 on success.
struct Api {
  // Loaded at the first success, and kept. Errors of unusable_device().
  static Result<const Api*> get();

  // The error of a call that returned `status`, with OpenVINO's message. `doing`: "loading the model".
  Status check(int status, std::string_view doing, ErrorCode code = ErrorCode::kInvalidArgument) const;

  const char* (*get_last_err_msg)();
  void (*free)(const char*);
  int (*get_openvino_version)(Version*);
  void (*version_free)(Version*);
  int (*core_create)(CoreHandle**);
  void (*core_free)(CoreHandle*);
  int (*core_get_available_devices)(const CoreHandle*, DeviceList*);
  void (*available_devices_free)(DeviceList*);
  int (*core_get_property)(const CoreHandle*, const char* device, const char* key, char** value);
  int (*core_read_model_from_memory_buffer)(const CoreHandle*, const char*, std::size_t, const TensorHandle*, ModelHandle**);
  // Followed by `count` strings: keys and values in turn.
  int (*core_compile_model)(const CoreHandle*, const ModelHandle*, const char* device, std::size_t count, CompiledHandle**, ...);
  void (*model_free)(ModelHandle*);
  int (*compiled_model_inputs_size)(const CompiledHandle*, std::size_t*);
  int (*compiled_model_outputs_size)(const CompiledHandle*, std::size_t*);
  int (*compiled_model_input_by_name)(const CompiledHandle*, const char*, PortHandle**);
  int (*compiled_model_create_infer_request)(const CompiledHandle*, RequestHandle**);
  void (*compiled_model_free)(CompiledHandle*);
  void (*output_const_port_free)(PortHandle*);
  int (*infer_request_set_input_tensor_by_index)(RequestHandle*, std::size_t, const TensorHandle*);
  int (*infer_request_get_output_tensor_by_index)(const RequestHandle*, std::size_t, TensorHandle**);
  int (*infer_request_start_async)(RequestHandle*);
  int (*infer_request_wait)(RequestHandle*);
  int (*infer_request_cancel)(RequestHandle*);
  void (*infer_request_free)(RequestHandle*);
  int (*tensor_create_from_host_ptr)(int type, Shape, void*, TensorHandle**);
  int (*tensor_get_shape)(const TensorHandle*, Shape*);
  int (*tensor_get_element_type)(const TensorHandle*, int*);
  int (*tensor_data)(const TensorHandle*, void**);
  void (*tensor_free)(TensorHandle*);
  int (*shape_free)(Shape*);
};

template <typename Handle>
using Owned = std::unique_ptr<Handle, void (*)(Handle*)>;

// OpenVINO's number of an element type, and back; nothing and kUndefined for types that only one side has.
std::optional<int> element_type_of(DType dtype);
DType dtype_of_element(int type);

}  // namespace tideline::openvino
