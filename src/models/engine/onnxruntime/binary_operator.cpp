#include "models/engine/onnxruntime/binary_operator.h"

#include <cstdlib>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/engine/binary/binary_layer.h"
#include "models/engine/binary/rewrite.h"

namespace tideline::ort {
namespace {

// ONNX Runtime turns what a kernel throws into the status of the load or run.
template <class Value>
Value value_or_throw(Result<Value> result) {
  if (!result) throw Ort::Exception(result.error().message, ORT_INVALID_ARGUMENT);
  return std::move(*result);
}

// A file may name the operator itself, so nothing here relies on the checks of the rewrite.
binary::BinaryLayer read_binary_layer(Ort::ConstKernelInfo info, binary::PopcountKernel kernel) {
  binary::LayerSpec spec;
  spec.weight_shape = info.GetAttributes<std::int64_t>("weight_shape");
  spec.strides = info.GetAttributes<std::int64_t>("strides");
  spec.dilations = info.GetAttributes<std::int64_t>("dilations");
  spec.pads = info.GetAttributes<std::int64_t>("pads");
  spec.auto_pad = info.GetAttribute<std::string>("auto_pad");
  spec.group = info.GetAttribute<std::int64_t>("group");
  spec.takes_sign = info.GetAttribute<std::int64_t>("takes_sign") != 0;
  spec.scale = info.GetAttributes<float>("scale");
  spec.shift = info.GetAttributes<float>("shift");
  int is_constant = 0;
  const Ort::ConstValue bits = info.GetTensorConstantInput(1, &is_constant);
  if (is_constant == 0) throw Ort::Exception("binary layer: its weights are not constant", ORT_INVALID_ARGUMENT);
  const std::span stored(bits.GetTensorData<std::uint8_t>(), bits.GetTensorTypeAndShapeInfo().GetElementCount());
  return value_or_throw(binary::BinaryLayer::make(std::move(spec), stored, kernel));
}

struct BinaryKernel {
  binary::BinaryLayer layer;

  void Compute(OrtKernelContext* raw_context) const {
    using Task = std::function<void(std::size_t)>;
    const Ort::KernelContext context(raw_context);
    const Ort::ConstValue input = context.GetInput(0);
    const binary::BinaryLayer::Plan plan = value_or_throw(layer.plan(input.GetTensorTypeAndShapeInfo().GetShape()));
    Ort::UnownedValue output = context.GetOutput(0, plan.output_shape);
    if (plan.images == 0) return;
    // The session's allocator is the arena, so scratch memory counts against the engine's limit.
    Ort::Allocator allocator = context.GetAllocator(*Ort::MemoryInfo::CreateCpu(OrtDeviceAllocator, OrtMemTypeDefault));
    Ort::MemoryAllocation scratch = allocator.GetAllocation(plan.scratch_bytes);
    layer.run(plan, input.GetTensorData<float>(), output.GetTensorMutableData<float>(), scratch.get(),
              [&](std::size_t count, const Task& task) {
                context.ParallelFor([](void* called, std::size_t index) { (*static_cast<const Task*>(called))(index); }, count, 0,
                                    const_cast<Task*>(&task));
              });
  }
};

struct BinaryDefinition : Ort::CustomOpBase<BinaryDefinition, BinaryKernel> {
  binary::PopcountKernel kernel{};

  void* CreateKernel(const OrtApi& /*api*/, const OrtKernelInfo* info) const {
    return new BinaryKernel{read_binary_layer(Ort::ConstKernelInfo(info), kernel)};
  }
  static const char* GetName() { return binary::kOperatorType; }
  static std::size_t GetInputTypeCount() { return 2; }
  static ONNXTensorElementDataType GetInputType(std::size_t index) {
    return index == 0 ? ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT : ONNX_TENSOR_ELEMENT_DATA_TYPE_UINT8;
  }
  static std::size_t GetOutputTypeCount() { return 1; }
  static ONNXTensorElementDataType GetOutputType(std::size_t /*index*/) { return ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT; }
};

class BinaryDomain final : public BinaryOperator {
 public:
  explicit BinaryDomain(binary::PopcountKernel kernel) {
    definition_.kernel = kernel;
    domain_.Add(&definition_);
  }
  void add_to(Ort::SessionOptions& options) override { options.Add(domain_); }

 private:
  BinaryDefinition definition_;
  Ort::CustomOpDomain domain_{binary::kOperatorDomain};
};

}  // namespace

Result<std::unique_ptr<BinaryOperator>> BinaryOperator::select() {
  const char* variable = std::getenv("TIDELINE_POPCOUNT");
  const std::string_view wanted = variable == nullptr ? "" : variable;
  if (wanted == "off") return std::unique_ptr<BinaryOperator>();
  std::string names;
  for (const binary::PopcountKernel& kernel : binary::popcount_kernels()) {
    if (wanted.empty() || wanted == kernel.name) return std::unique_ptr<BinaryOperator>(std::make_unique<BinaryDomain>(kernel));
    names += fmt::format("{}, ", kernel.name);
  }
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("TIDELINE_POPCOUNT is '{}'; on this processor it can be {}or off", printable(wanted), names)};
}

}  // namespace tideline::ort
