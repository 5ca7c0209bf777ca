#include "run_page.h"

#include <algorithm>
#include <cctype>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "cli/page_file.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "core/report/page.h"
#include "models/load/image_folder.h"
#include "run_report.h"

namespace tideline::app {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kPicturesShown = 12;

std::string percent(const Json& entry, const char* key) {
  return entry.contains(key) && entry[key].is_number() ? fmt::format("{:.0f} %", 100 * entry[key].get<double>()) : "";
}

// "Region-based segmentation", "person", "class 7", "text".
report::PictureMark mark_of(const Json& entry) {
  report::PictureMark mark{.corners = corners_of_box(entry),
                           .detail = percent(entry, entry.contains("text") ? "text_score" : "score")};
  if (entry.contains("text"))
    mark.text = entry["text"];
  else if (entry.contains("label"))
    mark.text = entry["label"];
  else
    mark.text = entry.contains("class") ? fmt::format("class {}", entry["class"].dump()) : "text";
  const Json second = entry.value("then", Json::object());
  if (second.contains("text")) mark.text += ": " + second.value("text", "");
  if (second.contains("classes") && !second["classes"].empty()) mark.text += ": " + mark_of(second["classes"][0]).text;
  return mark;
}

Status add_picture(const SavedResult& seen, report::Page& page) {
  TIDELINE_TRY(const std::string bytes, read_file(seen.file, limits::kImageFileBytesMax));
  TIDELINE_TRY(const Json answer, read_saved_json(seen.answer));
  report::Picture picture{.bytes = std::as_bytes(std::span(bytes)), .name = std::filesystem::path(seen.file).filename().string()};
  if (const auto info = image_info(picture.bytes)) {
    picture.width = info->width;
    picture.height = info->height;
  } else {
    return {};  // arrays are no pictures
  }
  if (answer.contains("picture")) {
    picture.width = answer["picture"]["width"];
    picture.height = answer["picture"]["height"];
  }
  bool is_text = false;
  for (const char* key : {"boxes", "classes"})
    if (answer.contains(key))
      for (const Json& entry : answer[key]) {
        picture.marks.push_back(mark_of(entry));
        is_text = is_text || entry.contains("text");
      }
  // Answers are in the order of their scores; text is read from the top.
  const auto top = [](const report::PictureMark& mark) { return mark.corners.empty() ? 0 : mark.corners[0].y; };
  if (is_text)
    std::stable_sort(picture.marks.begin(), picture.marks.end(),
                     [&](const report::PictureMark& left, const report::PictureMark& right) { return top(left) < top(right); });
  page.picture(picture);
  return {};
}

}  // namespace

// Of a folder of pictures each has a folder of answers with its name.
std::vector<SavedResult> saved_results(const std::string& input, const std::string& answers) {
  std::vector<SavedResult> list;
  if (answers.empty()) return list;
  std::error_code error;
  if (!std::filesystem::is_directory(input, error)) {
    if (const std::string answer = answers + "/answer.json"; std::filesystem::exists(answer, error))
      list.push_back({input, answer});
    return list;
  }
  const auto names = image_candidates(input);
  if (!names) return list;
  for (const std::string& name : *names)
    if (const std::string answer = fmt::format("{}/{}/answer.json", answers, name); std::filesystem::exists(answer, error))
      list.push_back({fmt::format("{}/{}", input, name), answer});
  return list;
}

Result<Json> read_saved_json(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kConfigFileBytesMax));
  Json json = Json::parse(text, nullptr, false);
  if (json.is_discarded() || !json.is_object()) return Error{ErrorCode::kInternal, "the result in " + path + " is not JSON"};
  return json;
}

std::vector<report::Point> corners_of_box(const Json& box) {
  std::vector<report::Point> corners;
  if (box.contains("corners"))
    for (const Json& corner : box["corners"])
      if (corner[0].is_number() && corner[1].is_number()) corners.push_back({corner[0], corner[1]});
  if (box.contains("x1") && box["x1"].is_number() && box["y1"].is_number() && box["x2"].is_number() && box["y2"].is_number())
    corners = {{box["x1"], box["y1"]}, {box["x2"], box["y1"]}, {box["x2"], box["y2"]}, {box["x1"], box["y2"]}};
  return corners;
}

Status write_run_page(const Context& context, const RunArguments& arguments, const RunReport& report, const PlanAnswer& plan,
                      const std::vector<std::string>& advice, const std::string& answers, const Cluster& cluster,
                      const Replay& replay) {
  if (arguments.report.empty()) return {};
  std::vector<std::string> nodes;
  for (const StageReport& stage : report.stages())
    if (std::find(nodes.begin(), nodes.end(), stage.node) == nodes.end()) nodes.push_back(stage.node);
  const std::string model = std::filesystem::path(arguments.inputs.model.model).filename().string();
  report::Page page(fmt::format("{} on {}", model, fmt::join(nodes, ", ")));
  const bool has_timeline = report.adaptation || !replay.empty();
  if (has_timeline) add_timeline(report, replay, cluster, page);
  if (!has_timeline && !plan.candidates.empty()) page.lead(verdict_of(plan));
  const std::vector<SavedResult> pictures = saved_results(arguments.inputs.model.input, answers);
  if (!pictures.empty()) page.heading("Results");
  for (std::size_t i = 0; i < pictures.size() && i < kPicturesShown; ++i) TIDELINE_CHECK_OK(add_picture(pictures[i], page));
  if (pictures.size() > kPicturesShown)
    page.paragraph(fmt::format("The first {} of {} images.", kPicturesShown, pictures.size()));
  // Both sections explain one plan under the conditions of the cluster file.
  const bool explains_plan = plan.is_predicted && !(report.adaptation && !report.adaptation->switches.empty());
  if (explains_plan) {
    add_comparison(plan, page);
    add_site(plan, page);
  }
  page.heading(report.plans.size() > 1 ? "Latency breakdown of the most used plan" : "Latency breakdown");
  page.figure(render(time_figure(report, cluster)), "Measured and predicted; hatched parts are network transfers");
  page.table(time_table(report));
  if (std::string verified = verification_text(report); !verified.empty()) {
    verified[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(verified[0])));
    page.paragraph(verified + ".");
  }
  page.list(advice);
  if (explains_plan) TIDELINE_CHECK_OK(add_cut_costs(plan, page));
  return write_page(context, arguments.report, std::move(page));
}

}  // namespace tideline::app
