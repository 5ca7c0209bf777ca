#include "photo_answer.h"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "models/load/answer_checks.h"
#include "models/load/unsplit.h"
#include "net/results/result_json.h"
#include "runtime/events/decode_result.h"
#include "runtime/sinks/marked_picture.h"

namespace tideline::app {
namespace {

constexpr std::size_t kNamed = 5;

std::string name_in(const ScoredClass& entry) { return entry.class_id && !entry.label ? "class " + entry.name() : entry.name(); }

std::vector<std::string> things_in(const ModelResult& result) {
  std::vector<std::string> things;
  if (const auto* classes = classes_of(result))
    for (const ScoredClass& entry : *classes)
      if (things.size() < kNamed && entry.score && std::isfinite(*entry.score))
        things.push_back(fmt::format("{} {:.0f} %", name_in(entry), 100 * *entry.score));
  const auto* boxes = boxes_of(result);
  if (boxes == nullptr) return things;
  std::map<std::string, std::size_t> counts;
  for (const Detection& box : *boxes) ++counts[name_in(box.prediction)];
  std::vector<std::pair<std::string, std::size_t>> sorted(counts.begin(), counts.end());
  std::stable_sort(sorted.begin(), sorted.end(), [](const auto& left, const auto& right) { return left.second > right.second; });
  for (const auto& [name, count] : sorted) things.push_back(fmt::format("{} x {}", count, name));
  return things;
}

}  // namespace

Result<PhotoAnswer> answer_photo(const std::string& model, const std::string& config, const std::string& photo, int threads,
                                 const Control& control) {
  TIDELINE_TRY(const LoadedModel loaded,
               load_model({.model = model, .config = config, .input = photo, .threads = threads}, control));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded, {.cancel = &control.cancel}));
  TIDELINE_TRY(const std::vector<Tensor> outputs, unsplit.run(loaded.sample, control.cancel));
  const ModelSignature signature = signature_of(loaded);
  const std::vector<SeenPicture> pictures = seen_pictures(signature, loaded.sample);
  answers::Event event;
  event.result = std::make_shared<const ModelResult>(decode_result(signature, outputs, pictures));
  PhotoAnswer answer{.json = "{}", .notes = answer_notes(loaded, outputs)};
  if (!std::holds_alternative<OutputArrays>(*event.result))
    answer.json = result_json(*event.result).dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
  answer.found = things_in(*event.result);
  TIDELINE_TRY(std::string file, read_file(photo, limits::kImageFileBytesMax));
  event.picture = std::make_shared<const std::string>(std::move(file));
  event.orientation = pictures.empty() ? 1 : pictures.front().orientation;
  TIDELINE_TRY(answer.picture, answers::marked_picture(event));
  return answer;
}

Result<PhotoAnswer> answer_sample(const std::string& model, const std::string& config, const std::string& sample, int threads,
                                  const Control& control) {
  TIDELINE_TRY(const LoadedModel loaded,
               load_model({.model = model, .config = config, .input = sample, .threads = threads}, control));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded, {.cancel = &control.cancel}));
  TIDELINE_TRY(std::vector<Tensor> outputs, unsplit.run(loaded.sample, control.cancel));
  outputs.resize(outputs.size() - loaded.chain.state.size());
  const ModelResult result = decode_result(signature_of(loaded), outputs, {});
  return PhotoAnswer{.json = result_json(result).dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace),
                     .found = things_in(result),
                     .notes = answer_notes(loaded, outputs)};
}

}  // namespace tideline::app
