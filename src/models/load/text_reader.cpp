#include "models/load/text_reader.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/encode.h"
#include "core/platform/files.h"
#include "models/model/file_facts.h"

namespace tideline {
namespace {

constexpr std::uint32_t kHeight = 48;
// What the networks were trained with, and far more than a line of a page has.
constexpr std::uint32_t kWidthMin = 320;
constexpr std::uint32_t kWidthMax = 3200;

// [1, 3, 48, width]: the line in its proportions, grey (0) behind it up to the width that networks know.
Tensor network_input(const Image& line) {
  const std::uint32_t width = std::max(kWidthMin, line.width);
  Buffer numbers(std::size_t{3} * kHeight * width * sizeof(float));
  auto* const to = reinterpret_cast<float*>(numbers.data());
  std::fill_n(to, std::size_t{3} * kHeight * width, 0.0F);
  const std::uint8_t* const pixels = line.view().pixels;
  for (std::size_t row = 0; row < kHeight; ++row)
    for (std::size_t column = 0; column < line.width; ++column)
      for (std::size_t channel = 0; channel < 3; ++channel)
        to[(channel * kHeight + row) * width + column] =
            static_cast<float>(pixels[(row * line.width + column) * 3 + channel]) / 127.5F - 1;
  TensorSpec spec{.name = "", .dtype = DType::kFloat32, .shape = {1, 3, kHeight, width}};
  return {std::move(spec), std::move(numbers)};
}

// A line may be a character that readers of lists would take for something else: a digit, a quote, a wide space.
std::vector<std::string> lines_of(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    lines.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

}  // namespace

TextLine decode_line(std::span<const float> probabilities, std::size_t classes, const std::vector<std::string>& characters) {
  TextLine line;
  std::size_t count = 0;
  std::size_t before = 0;
  for (std::size_t at = 0; classes > 0 && at + classes <= probabilities.size(); at += classes) {
    const auto step = probabilities.subspan(at, classes);
    const auto best = static_cast<std::size_t>(std::max_element(step.begin(), step.end()) - step.begin());
    if (best != 0 && best != before) {
      line.text += best <= characters.size() ? characters[best - 1] : " ";
      line.score += step[best];
      ++count;
    }
    before = best;
  }
  if (count > 0) line.score /= static_cast<double>(count);
  return line;
}

Result<std::string> characters_in(const std::string& model) {
  TIDELINE_TRY(const Model network, Model::load(model));
  const FileFacts facts = file_facts(network);
  const auto found = facts.metadata.find("character");
  return found == facts.metadata.end() ? std::string() : found->second;
}

Result<TextReader> TextReader::load(const std::string& model, const std::string& characters) {
  TextReader reader;
  std::string bytes;
  if (characters.empty()) {
    TIDELINE_TRY(bytes, characters_in(model));
    if (bytes.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} lists no characters: give them in a file, one per line", printable(model, 400))};
  } else {
    TIDELINE_TRY(bytes, read_file(characters, limits::kConfigFileBytesMax));
  }
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, printable(characters.empty() ? model : characters, 400), storage));
  reader.characters_ = lines_of(text);
  TIDELINE_TRY(const std::string onnx, read_file(model, limits::kModelFileBytesMax));
  TIDELINE_TRY(reader.engine_, make_engine({}));
  TIDELINE_TRY(reader.session_, reader.engine_->load_onnx(onnx, {}));
  const std::vector<TensorSpec>& inputs = reader.session_->inputs();
  const std::vector<TensorSpec>& outputs = reader.session_->outputs();
  const auto fits = [](std::int64_t size, std::int64_t wanted) { return size == wanted || size < 1; };
  if (inputs.size() != 1 || outputs.size() != 1 || inputs[0].shape.size() != 4 || !fits(inputs[0].shape[1], 3) ||
      !fits(inputs[0].shape[2], kHeight) || outputs[0].shape.size() != 3)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("{} does not read lines of text: expected one input [1,3,48,width] and one output [1,steps,characters]",
                    printable(model, 400))};
  const std::int64_t classes = outputs[0].shape[2];
  if (classes > 0 && static_cast<std::size_t>(classes) <= reader.characters_.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has {} characters and {} knows {}: it is the list of another network",
                             printable(characters, 400), reader.characters_.size(), printable(model, 400), classes - 1)};
  return reader;
}

Result<TextLine> TextReader::read(const ImageView& picture, const std::array<double, 8>& corners, const CancelToken& cancel) {
  TIDELINE_TRY(Image line, cut_out(picture, corners));
  if (line.height > line.width * 3 / 2) line = orient_image(std::move(line), 8);
  const double wide = std::round(1.0 * line.width * kHeight / line.height);
  TIDELINE_TRY(line, resize_image(line.view(), static_cast<std::uint32_t>(std::clamp<double>(wide, 1, kWidthMax)), kHeight,
                                  Fit::kStretch));
  const Tensor input = network_input(line);
  const std::array<TensorView, 1> inputs{view(input)};
  std::array<RunOutput, 1> outputs;
  TIDELINE_CHECK_OK(session_->run(inputs, outputs, {.cancel = &cancel}));
  const TensorSpec& spec = outputs[0].spec;
  if (spec.dtype != DType::kFloat32 || spec.shape.size() != 3 || spec.shape[2] < 1)
    return Error{ErrorCode::kInvalidArgument, "the recogniser's output is not a list of probabilities"};
  std::vector<float> probabilities(outputs[0].bytes.size() / sizeof(float));
  std::memcpy(probabilities.data(), outputs[0].bytes.data(), probabilities.size() * sizeof(float));
  return decode_line(probabilities, static_cast<std::size_t>(spec.shape[2]), characters_);
}

}  // namespace tideline
