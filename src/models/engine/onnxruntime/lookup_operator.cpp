#include "models/engine/onnxruntime/lookup_operator.h"

#include <array>
#include <utility>

#include "models/engine/lookup/lookup_layer.h"
#include "models/engine/lookup/rewrite.h"

namespace tideline::ort {
namespace {

template <class Number>
std::span<const Number> constant_input(Ort::ConstKernelInfo info, std::size_t index) {
  int is_constant = 0;
  const Ort::ConstValue value = info.GetTensorConstantInput(index, &is_constant);
  if (is_constant == 0) throw Ort::Exception("lookup layer: its weights are not constant", ORT_INVALID_ARGUMENT);
  return {static_cast<const Number*>(value.GetTensorRawData()), value.GetTensorTypeAndShapeInfo().GetElementCount()};
}

struct LookupKernel {
  lookup::LookupLayer layer;

  void Compute(OrtKernelContext* raw_context) const {
    const Ort::KernelContext context(raw_context);
    const Ort::ConstValue input = context.GetInput(0);
    std::vector<std::int64_t> shape = input.GetTensorTypeAndShapeInfo().GetShape();
    if (shape.empty() || std::cmp_not_equal(shape.back(), layer.inputs()))
      throw Ort::Exception("lookup layer: its input does not match its weights", ORT_INVALID_ARGUMENT);
    shape.back() = static_cast<std::int64_t>(layer.outputs());
    auto* const output = context.GetOutput(0, shape).GetTensorMutableData<float>();
    // The session's allocator is the arena, so the table counts against the engine's limit.
    Ort::Allocator allocator = context.GetAllocator(*Ort::MemoryInfo::CreateCpu(OrtDeviceAllocator, OrtMemTypeDefault));
    Ort::MemoryAllocation scratch = allocator.GetAllocation(layer.table_size() * sizeof(float));
    auto* const table = static_cast<float*>(scratch.get());
    const std::size_t rows = input.GetTensorTypeAndShapeInfo().GetElementCount() / layer.inputs();
    for (std::size_t row = 0; row < rows; ++row) {
      layer.fill_table(input.GetTensorData<float>() + row * layer.inputs(), table);
      auto sum = [&](std::size_t group) { layer.sum_group(group, table, output + row * layer.outputs()); };
      using Sum = decltype(sum);
      context.ParallelFor([](void* called, std::size_t group) { (*static_cast<Sum*>(called))(group); }, layer.groups(), 0, &sum);
    }
  }
};

struct LookupDefinition : Ort::CustomOpBase<LookupDefinition, LookupKernel> {
  // A file may name the operator itself, so nothing here relies on the checks of the rewrite.
  static void* CreateKernel(const OrtApi& /*api*/, const OrtKernelInfo* raw_info) {
    const Ort::ConstKernelInfo info(raw_info);
    auto layer = lookup::LookupLayer::make({.subspaces = info.GetAttribute<std::int64_t>("subspaces"),
                                            .dimension = info.GetAttribute<std::int64_t>("dimension"),
                                            .bits = info.GetAttribute<std::int64_t>("bits"),
                                            .scale = info.GetAttributes<float>("scale"),
                                            .shift = info.GetAttributes<float>("shift")},
                                           constant_input<std::uint8_t>(info, 1), constant_input<std::uint16_t>(info, 2));
    if (!layer) throw Ort::Exception(layer.error().message, ORT_INVALID_ARGUMENT);
    return new LookupKernel{std::move(*layer)};
  }
  static const char* GetName() { return lookup::kOperatorType; }
  static std::size_t GetInputTypeCount() { return 3; }
  static ONNXTensorElementDataType GetInputType(std::size_t index) {
    return std::array{ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT, ONNX_TENSOR_ELEMENT_DATA_TYPE_UINT8,
                      ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT16}[index];
  }
  static std::size_t GetOutputTypeCount() { return 1; }
  static ONNXTensorElementDataType GetOutputType(std::size_t /*index*/) { return ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT; }
};

struct LookupDomain {
  LookupDomain() { domain.Add(&definition); }
  LookupDefinition definition;
  Ort::CustomOpDomain domain{lookup::kOperatorDomain};
};

}  // namespace

void add_lookup_operator(Ort::SessionOptions& options) {
  // Never destroyed, since it must outlive every session.
  static auto* const shared = new LookupDomain;
  options.Add(shared->domain);
}

}  // namespace tideline::ort
