#include "planning/choose/leakage_limit.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/hub/resolve.h"
#include "planning/choose/plan_inputs.h"
#include "planning/planner/question.h"

namespace tideline {
namespace {

Result<Sha256> read_leakage_hash(JsonMap& map, std::string_view key) {
  TIDELINE_TRY(const std::string hex, map.text(key));
  const auto hash = parse_sha256(hex);
  if (!hash) return map.error(key, "expected 64 hexadecimal digits");
  return *hash;
}

std::string privacy_command(const ModelArguments& model, const std::string& file) {
  std::string command = "tideline privacy " + (model.model.empty() ? "MODEL" : model.model);
  // A generated configuration lies in a temporary folder, and `privacy` generates the same.
  if (!model.config.empty() && model.config.find("/tideline-model") == std::string::npos) command += " --config " + model.config;
  for (const std::string& shape : model.shapes) command += " --shape " + shape;
  if (model.cut_width) command += fmt::format(" --cut-width {}", *model.cut_width);
  command += " --data SET";
  if (!file.empty()) command += " --out " + file;
  return printable(command, 1000);
}

// A result that is delivered to a node leaves the source too.
Status check_delivered_leakage(const CutLeakages& leakages, const std::string& exit, const Question& question) {
  const double limit = *question.limits.leakage;
  if (leakages.by_cut.back() > limit)
    return Error{ErrorCode::kInfeasible,
                 fmt::format("no plan meets leakage <= {:g}: the result itself has {:.3f}, and is delivered to a node; "
                             "use --result-to source",
                             limit, leakages.by_cut.back())};
  if (limit < 1 && (!exit.empty() || question.may_lose_accuracy()))
    return Error{ErrorCode::kInvalidArgument,
                 "--limit leakage: the results of exits and variants are not measured, so they cannot be delivered to a node; "
                 "use --result-to source"};
  return {};
}

}  // namespace

Result<CutLeakages> parse_leakage(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  TIDELINE_TRY(const std::string format, map.text_or("format", ""));
  if (format != kLeakageFormat) return map.error("format", fmt::format("expected '{}'", kLeakageFormat));
  TIDELINE_TRY(const std::int64_t version, map.integer("version", 1, std::numeric_limits<int>::max()));
  if (version != kLeakageVersion)
    return map.error("version", fmt::format("this release reads version {}, found {}", kLeakageVersion, version));
  CutLeakages read;
  TIDELINE_TRY(read.model_sha256, read_leakage_hash(map, "model_sha256"));
  TIDELINE_TRY(read.chain_sha256, read_leakage_hash(map, "chain_sha256"));
  TIDELINE_TRY(read.structure_sha256, read_leakage_hash(map, "structure_sha256"));
  TIDELINE_TRY(const nlohmann::json* cuts, map.array("cuts"));
  if (cuts->empty()) return map.error("cuts", "expected an entry for each cut");
  for (const nlohmann::json& entry : *cuts) {
    const auto index = std::ssize(read.by_cut);
    JsonMap cut(entry, std::string(name), fmt::format("cuts[{}]", index));
    TIDELINE_TRY([[maybe_unused]] const std::int64_t number, cut.integer("cut", index, index));
    TIDELINE_TRY(read.by_cut.emplace_back(), cut.number("leakage", {.min = 0, .max = 1}));
  }
  if (!map.has("notes")) return read;
  TIDELINE_TRY(const nlohmann::json* notes, map.array("notes"));
  for (const nlohmann::json& note : *notes) {
    if (!note.is_string()) return map.error("notes", "expected a list of strings");
    read.notes.push_back(note.get<std::string>());
  }
  return read;
}

Result<CutLeakages> read_leakage_of(const LeakageSubject* subject, const ModelArguments& model, const std::string& given) {
  const auto refused = [&](ErrorCode code, const std::string& why) {
    return Error{code, fmt::format("--limit leakage: {}; measure with `{}`", why, privacy_command(model, given))};
  };
  if (given.empty() && (model.model.empty() || model.model == "-"))
    return refused(ErrorCode::kInvalidArgument, "without a MODEL file, name the measurement with --leakage-file");
  const std::string onnx = given.empty() ? hub::cached_model(model.model) : "";
  if (given.empty() && onnx.empty())
    return refused(ErrorCode::kNotFound, "the model is not in the hub's cache, nor is its measurement");
  const std::string file = given.empty() ? leakage_file_beside(onnx) : given, shown = printable(file, 400);
  const auto text = read_file(file, limits::kConfigFileBytesMax);
  if (!text) return refused(text.error().code, text.error().message);
  auto read = parse_leakage(*text, file);
  if (!read) return refused(ErrorCode::kInvalidArgument, read.error().message);
  if (subject == nullptr) return read;
  if (read->model_sha256 != subject->model_sha256)
    return refused(ErrorCode::kInvalidArgument, fmt::format("{} is of another model, or of other weights", shown));
  // The chain's hash also covers the number of boxes in the sample image, which changes no cut of the network.
  const bool is_same_chain = read->chain_sha256 == subject->chain_sha256 || read->structure_sha256 == subject->structure_sha256;
  if (!is_same_chain || read->by_cut.size() != subject->cuts)
    return refused(ErrorCode::kInvalidArgument,
                   fmt::format("{} was measured with other settings (model.yaml, shapes or cut width)", shown));
  return read;
}

std::string leakage_file_beside(const std::string& model) {
  return std::filesystem::path(model).replace_extension(".leakage.json").string();
}

std::uint32_t first_cut_within(std::span<const double> by_cut, double limit) {
  std::size_t first = by_cut.size();
  while (first > 0 && by_cut[first - 1] <= limit) --first;
  return static_cast<std::uint32_t>(first);
}

Status apply_leakage_limit(const PlanInputArguments& arguments, const std::string& exit, PlanInputs& inputs, Question& question) {
  const Limits& limits = question.limits;
  if (!limits.leakage && limits.leakage_file.empty()) return {};
  if (!limits.leakage) return Error{ErrorCode::kInvalidArgument, "--leakage-file needs a limit, as in --limit leakage=0.5"};
  const Profile& profile = *inputs.by_node[0];
  const LeakageSubject subject{profile.model_sha256, profile.chain_sha256, profile.structure_sha256, profile.cuts.size()};
  TIDELINE_TRY(const CutLeakages leakages, read_leakage_of(&subject, arguments.model, limits.leakage_file));
  if (inputs.result_to.is_node()) TIDELINE_CHECK_OK(check_delivered_leakage(leakages, exit, question));
  const auto blocks = static_cast<std::uint32_t>(profile.blocks.size());
  std::uint32_t keep = std::min(first_cut_within(leakages.by_cut, *limits.leakage), blocks);
  if (keep == 0) return {};
  if (inputs.shared_cut && *inputs.shared_cut < keep)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("--limit leakage: the shared cache after {} is in front of the first cut within {:g}, and other "
                             "callers could probe the features there: remove `shared`{}",
                             printable(profile.blocks[*inputs.shared_cut - 1].name), *limits.leakage,
                             keep < blocks ? ", or move `at` to " + printable(profile.blocks[keep - 1].name) : "")};
  const std::string prefix = fmt::format("leakage <= {:g} keeps", *limits.leakage);
  const auto taken = std::ranges::find(profile.exits, exit, &ExitProfile::output);
  if (taken != profile.exits.end() && taken->after < keep) {
    keep = taken->after + static_cast<std::uint32_t>(taken->blocks.size());
    inputs.notes.push_back(fmt::format("{} all blocks of the exit on the source", prefix));
  } else if (keep == blocks) {
    inputs.notes.push_back(fmt::format("{} all blocks on the source", prefix));
  } else {
    inputs.notes.push_back(
        fmt::format("{} blocks 0-{} on the source; the cut after {} has {:.3f}, which is a measurement and no guarantee", prefix,
                    keep - 1, printable(profile.blocks[keep - 1].name), leakages.by_cut[keep]));
  }
  for (const std::string& note : leakages.notes) inputs.notes.push_back("leakage measurement: " + printable(note, 400));
  question.private_blocks = keep;
  question.keep_on_source = std::max(question.keep_on_source.value_or(0), keep);
  return {};
}

Status refuse_leakage_of_table(const Question& question) {
  if (!question.limits.leakage && question.limits.leakage_file.empty()) return {};
  return Error{ErrorCode::kInvalidArgument, "--limit leakage needs a MODEL; for a table, use --keep-on-source"};
}

}  // namespace tideline
