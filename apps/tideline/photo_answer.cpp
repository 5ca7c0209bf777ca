#include "photo_answer.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "models/load/answer_checks.h"
#include "models/load/answer_json.h"
#include "models/load/unsplit.h"
#include "runtime/sinks/marked_picture.h"

namespace tideline::app {
namespace {

using AnswerJson = nlohmann::ordered_json;

constexpr std::size_t kNamed = 5;

std::string name_in(const AnswerJson& entry) {
  if (entry.contains("label")) return entry["label"];
  return entry.contains("class") ? fmt::format("class {}", entry["class"].dump()) : "text";
}

std::vector<std::string> things_in(const AnswerJson& answer) {
  std::vector<std::string> things;
  if (answer.contains("classes"))
    for (const AnswerJson& entry : answer["classes"])
      if (things.size() < kNamed && entry.contains("score") && entry["score"].is_number())
        things.push_back(fmt::format("{} {:.0f} %", name_in(entry), 100 * entry["score"].get<double>()));
  if (!answer.contains("boxes")) return things;
  std::map<std::string, std::size_t> counts;
  for (const AnswerJson& box : answer["boxes"]) ++counts[name_in(box)];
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
  const std::vector<SeenPicture> pictures = seen_pictures(loaded, loaded.sample);
  PhotoAnswer answer{.json = answer_json(loaded, outputs, pictures).value_or("{}"), .notes = answer_notes(loaded, outputs)};
  const AnswerJson json = AnswerJson::parse(answer.json, nullptr, false);
  answer.found = things_in(json);
  TIDELINE_TRY(std::string file, read_file(photo, limits::kImageFileBytesMax));
  TIDELINE_TRY(answer.picture, answers::marked_picture({.line = AnswerJson{{"answer", json}}.dump(),
                                                        .picture = std::make_shared<const std::string>(std::move(file)),
                                                        .orientation = pictures.empty() ? 1 : pictures.front().orientation}));
  return answer;
}

}  // namespace tideline::app
