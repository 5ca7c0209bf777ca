#include "train/tune/teacher.h"

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::train {

Result<Teacher> Teacher::load(Engine& engine, std::string_view onnx, const std::vector<std::string>& tensors,
                              compression::Samples samples, Bytes memory) {
  TIDELINE_TRY(const onnx::ModelProto model, compression::parse_onnx(onnx));
  auto observer = compression::Observer::load(engine, model, tensors);
  if (!observer) return with_context(std::move(observer).error(), "the teacher");
  return Teacher(std::move(observer).value(), samples, memory);
}

Result<Teacher::Targets> Teacher::targets(std::span<const std::uint32_t> rows, const Control& control) {
  Targets all;
  for (const std::uint32_t row : rows) {
    std::vector<Tensor> tensors = std::exchange(kept_[row], {});
    const bool was_kept = !tensors.empty();
    if (!was_kept) {
      TIDELINE_TRY(tensors, observer_.run(samples_[row], control));
    }
    all.resize(tensors.size());
    Bytes bytes = 0;
    for (std::size_t k = 0; k < tensors.size(); ++k) {
      if (tensors[k].spec.dtype != DType::kFloat32)
        return Error{ErrorCode::kUnsupported, fmt::format("the teacher's '{}' is {}; a target must be float32",
                                                          printable(tensors[k].spec.name), describe(tensors[k].spec))};
      const std::span<const float> numbers = compression::floats_of(tensors[k]);
      all[k].insert(all[k].end(), numbers.begin(), numbers.end());
      bytes += numbers.size_bytes();
    }
    if (!was_kept && kept_bytes_ + bytes > memory_) continue;
    if (!was_kept) kept_bytes_ += bytes;
    kept_[row] = std::move(tensors);
  }
  return all;
}

}  // namespace tideline::train
