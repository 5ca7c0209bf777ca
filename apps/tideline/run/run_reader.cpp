#include "run_reader.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "models/load/characters.h"
#include "models/load/configured.h"
#include "net/results/result_json.h"
#include "run_page.h"
#include "runtime/deploy/task_host.h"

namespace tideline::app {
namespace {

// What the PP-OCR recognisers were trained with; no line of a page is wider.
constexpr FollowSize kOcrLine{.shortest = 48, .longest = 3200, .min_width = 320};

// As examples/models/rec-text.yaml.
Result<LoadedModel> load_reader(const RunArguments& arguments, const Control& control) {
  TIDELINE_TRY(const Model model, read_model(arguments.reader, {}));
  const Graph& graph = model.graph();
  const std::vector<std::int64_t> shape =
      graph.inputs.size() == 1 ? graph.tensor(graph.inputs[0]).spec.shape : std::vector<std::int64_t>();
  const auto fits = [&](std::size_t axis, std::int64_t size) { return shape[axis] == size || shape[axis] < 1; };
  if (shape.size() != 4 || graph.outputs.size() != 1 || !fits(1, 3) || !fits(2, kOcrLine.shortest) ||
      shape[3] > limits::kImageSideMax)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("{} does not read lines of text: expected one input [1,3,48,width] and one output [1,steps,characters]",
                    printable(arguments.reader, 400))};
  Configured configured;
  InputSection& input = configured.section.emplace();
  input.follow = kOcrLine;
  if (shape[3] > 0) input.follow->min_width = input.follow->longest = static_cast<std::uint32_t>(shape[3]);
  input.channels = ChannelOrder::kBgr;
  input.mean = input.std = {0.5F, 0.5F, 0.5F};
  configured.output = OutputSection{};
  configured.output->steps.push_back({.kind = OutputKind::kCtc, .background = Background::kFirst});
  if (!arguments.characters.empty()) {
    TIDELINE_TRY(configured.output->labels, read_characters(arguments.characters));
  }
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-reader"));
  TIDELINE_TRY(const std::string sample, write_sample_crop(folder));
  auto loaded = load_configured(std::move(configured), {.model = arguments.reader, .input = sample}, control);
  if (!loaded) return with_context(std::move(loaded).error(), "--reader");
  return loaded;
}

// By how far down it stands in its image.
using ReadLines = std::vector<std::pair<double, std::string>>;

Status read_saved_result(const cascade::Cascade& reader, const SavedResult& saved, const CancelToken& cancel, ReadLines& lines) {
  TIDELINE_TRY(nlohmann::ordered_json answer, read_saved_json(saved.answer));
  if (!answer.contains("boxes")) return {};
  TIDELINE_TRY(const std::string bytes, read_file(saved.file, limits::kImageFileBytesMax));
  SeenPicture picture;
  picture.bytes = std::as_bytes(std::span(bytes));
  TIDELINE_TRY(const ImageInfo info, image_info(picture.bytes));
  // Boxes are those of the image as it is to be seen.
  if (answer.contains("picture") && answer["picture"]["width"] != info.width)
    picture.orientation = exif_orientation(picture.bytes);
  std::vector<Detection> boxes;
  for (const auto& box : answer["boxes"]) {
    Detection& detection = boxes.emplace_back();
    for (const report::Point& corner : corners_of_box(box)) detection.corners.push_back({corner.x, corner.y});
  }
  const SecondResults second = reader.run(picture, boxes, cancel);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  for (std::size_t i = 0; i < boxes.size(); ++i) {
    const SecondResult& line = *second.by_box[i];
    if (line.skipped == cascade::kSkippedEmpty) continue;
    if (!line.result) return Error{ErrorCode::kInvalidArgument, "--reader: " + line.why};
    answer["boxes"][i].update(result_json(*line.result));
    lines.emplace_back(boxes[i].corners[0][1], answer["boxes"][i].value("text", ""));
  }
  return write_file_atomic(saved.answer, answer.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n");
}

}  // namespace

Status check_reader(const RunArguments& arguments) {
  if (arguments.reader.empty() && !arguments.characters.empty())
    return Error{ErrorCode::kInvalidArgument, "--characters needs --reader: it is the character list of that model"};
  if (arguments.reader.empty() || !arguments.characters.empty()) return {};
  if (const auto model = Model::load(arguments.reader))
    if (const auto characters = characters_in(*model); characters && !characters->empty()) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} has no character list: give one with --characters FILE, one character per line",
                           printable(arguments.reader, 400))};
}

Status read_texts(const Context& context, const RunArguments& arguments, const std::string& answers) {
  if (arguments.reader.empty()) return {};
  const Control control{.cancel = context.interrupted};
  TIDELINE_TRY(const LoadedModel loaded, load_reader(arguments, control));
  const auto transport = make_tcp_transport({});
  TaskHost host(loaded, *transport, {});
  TIDELINE_CHECK_OK(host.apply({LocalRoute()}, {}, control));
  const cascade::SecondModel model = host.as_second();
  ThreadPool pool;
  const cascade::Cascade reader(pool, {.deadline = limits::kRequestDeadlineMax,
                                       .second = [&] { return Result<cascade::SecondModel>(model); },
                                       .in_flight = 1,
                                       .is_rounded = false});
  bool has_text = false;
  for (const SavedResult& saved : saved_results(arguments.inputs.model.input, answers)) {
    ReadLines lines;
    TIDELINE_CHECK_OK(read_saved_result(reader, saved, context.interrupted, lines));
    has_text = has_text || !lines.empty();
    if (lines.empty() || !is_prose(context)) continue;
    std::ranges::stable_sort(lines, {}, &ReadLines::value_type::first);
    fmt::print("\ntext in {}:\n",
               saved.file == arguments.inputs.model.input ? "the image" : printable(saved.file, kMessageBytesMax));
    for (const auto& [top, text] : lines) fmt::print("  {}\n", printable(text, kMessageBytesMax));
  }
  if (!has_text && !context.quiet)
    fmt::print(stderr, "note: nothing to read: --reader needs text boxes, and the result has none\n");
  return {};
}

}  // namespace tideline::app
