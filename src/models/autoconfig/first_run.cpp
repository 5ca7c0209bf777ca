#include "models/autoconfig/first_run.h"

#include <algorithm>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "models/engine/load_streamed.h"
#include "models/engine/probe.h"
#include "models/input/input_steps.h"
#include "models/load/fixed_inputs.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

// Shades with some noise: a plain picture gives a detector the same numbers everywhere.
Tensor made_up_pixels(const InputSection& section) {
  const std::size_t channels = section.channel_count();
  std::string bytes;
  bytes.reserve(channels * section.width * section.height);
  std::uint32_t noise = 1;
  for (std::uint32_t y = 0; y < section.height; ++y)
    for (std::uint32_t x = 0; x < section.width; ++x)
      for (std::size_t c = 0; c < channels; ++c) {
        noise = noise * 1'664'525 + 1'013'904'223;
        bytes.push_back(static_cast<char>((x * 120 / section.width + y * 100 / section.height + c * 10 + (noise >> 27)) & 0xffU));
      }
  TensorSpec spec{"", DType::kUint8, {section.height, section.width, static_cast<std::int64_t>(channels)}};
  Buffer pixels = Buffer::copy_of(std::as_bytes(std::span(bytes)));
  return {std::move(spec), std::move(pixels)};
}

Result<Tensor> prepare_one(const InputSection& section, const std::string& photo) {
  if (photo.empty()) return run_input_step(InputStep::kNormalize, section, view(made_up_pixels(section)));
  TIDELINE_TRY(const std::string file, read_file(photo, limits::kImageFileBytesMax));
  const TensorSpec spec{"", DType::kUint8, {static_cast<std::int64_t>(file.size())}};
  auto pixels = run_input_step(InputStep::kDecode, section, {&spec, std::as_bytes(std::span(file))});
  if (!pixels) return with_context(std::move(pixels).error(), photo);
  TIDELINE_TRY(const Tensor resized, run_input_step(InputStep::kResize, section, view(*pixels)));
  return run_input_step(InputStep::kNormalize, section, view(resized));
}

}  // namespace

Result<Tensor> prepared_picture(const InputSection& section, const std::string& photo) {
  InputSection one = section;
  one.batch = 1;
  TIDELINE_TRY(Tensor picture, prepare_one(one, photo));
  if (section.batch == 1) return picture;
  const std::span<const std::byte> bytes = picture.data.span();
  std::vector<std::byte> all;
  all.reserve(bytes.size() * section.batch);
  for (std::uint32_t i = 0; i < section.batch; ++i) all.insert(all.end(), bytes.begin(), bytes.end());
  picture.spec.shape.front() = section.batch;
  return Tensor{std::move(picture.spec), Buffer::copy_of(all)};
}

Result<std::vector<Tensor>> constant_inputs(const Model& model, const std::vector<ConstantSection>& constants) {
  GivenInputs given;
  TIDELINE_CHECK_OK(add_fixed_inputs(model.graph(), {.constants = constants}, given));
  std::vector<Tensor> values;
  for (auto& [name, value] : given.values) values.push_back(std::move(value));
  return values;
}

Result<std::vector<Tensor>> run_once(Engine& engine, const Model& model, const std::vector<Tensor>& given,
                                     const CancelToken& cancel) {
  TIDELINE_CHECK_OK(check_input_types(model));
  TIDELINE_TRY(const std::vector<Tensor> made_up, seeded_inputs(model, 1));
  TIDELINE_TRY(const ByteSource onnx, stream_model(model));
  TIDELINE_TRY(const auto session, load_streamed(engine, onnx, {.cancel = &cancel}));
  std::vector<TensorView> inputs;
  for (const TensorSpec& spec : session->inputs()) {
    const auto is_it = [&](const Tensor& value) { return value.spec.name == spec.name; };
    const std::vector<Tensor>& from = std::ranges::any_of(given, is_it) ? given : made_up;
    const auto value = std::ranges::find_if(from, is_it);
    if (value == from.end()) return Error{ErrorCode::kInternal, "an input has no value"};
    inputs.push_back(view(*value));
  }
  std::vector<RunOutput> outputs(session->outputs().size());
  TIDELINE_CHECK_OK(session->run(inputs, outputs, {.cancel = &cancel}));
  std::vector<Tensor> answer;
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    TensorSpec spec = outputs[i].spec;
    spec.name = session->outputs()[i].name;
    answer.push_back({std::move(spec), Buffer::copy_of(outputs[i].bytes)});
  }
  return answer;
}

}  // namespace tideline
