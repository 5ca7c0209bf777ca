#include "train/files/model_job.h"

#include <filesystem>
#include <utility>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/hub/reference.h"
#include "models/hub/resolve.h"
#include "models/model/data_files.h"
#include "models/model/model.h"

namespace tideline::train {
namespace {

// Empty for anything but text; the job's reader reports that.
std::string text_at(const YamlNode& map, std::string_view key) {
  const auto text = value_at(map, key).text_or("");
  return text ? *text : "";
}

std::string beside_job(const std::string& job, const std::string& file) {
  return (std::filesystem::path(job).parent_path() / file).lexically_normal().string();
}

// Whether the job changes a setting that `key` of the defaults depends on.
bool is_outdated(std::string_view key, const YamlNode& stated, const YamlNode& defaults) {
  const auto changes = [&](std::string_view other) {
    return value_at(stated, other).present() && flow_yaml(value_at(stated, other)) != flow_yaml(value_at(defaults, other));
  };
  const bool changes_grey =
      changes("channels") && (text_at(stated, "channels") == "grey" || text_at(defaults, "channels") == "grey");
  if (key == "mean" || key == "std" || key == "range") return changes_grey || changes("fields");
  if (key == "pad" || key == "align") return changes_grey || changes("resize");
  return key == "decode" && text_at(stated, "encoding") == "png";
}

// The job's input section with the keys of `defaults` that it lacks. Absent if there is nothing to add.
Result<YamlNode> merged_input(const YamlNode& data, const YamlNode& defaults, const std::string& name) {
  const YamlNode nothing(nullptr, ""), stated = value_at(data, "input");
  if (!defaults.present() || (stated.present() && !stated.map())) return nothing;
  if (!text_at(data, "train").starts_with(is_signal_section(defaults) ? kRecordingsPrefix : "images:")) return nothing;
  std::vector<std::string> entries;
  const auto add = [&](const std::string& key, const YamlNode& value) {
    entries.push_back(quoted_yaml(key) + ": " + flow_yaml(value));
  };
  TIDELINE_TRY(const YamlMap given, defaults.map());
  for (const auto& [key, value] : given.entries())
    if (!value_at(stated, key).present() && !is_outdated(key, stated, defaults)) add(key, value);
  if (entries.empty()) return nothing;
  if (stated.present())
    for (const auto& [key, value] : stated.map()->entries()) add(key, value);
  return parse_yaml(fmt::format("{{{}}}", fmt::join(entries, ", ")), "data.input, completed from " + name);
}

// Whether the job's own input section suits the model, whereas the one completed from the model's YAML does not.
bool fits_only_alone(const Result<Job>& alone, const Result<Job>& completed, const std::string& file) {
  if (!alone || !alone->input) return false;
  if (!completed || !completed->input) return true;
  const InputSection& section = *alone->input;
  if (section.layout == completed->input->layout && section.channel_count() == completed->input->channel_count()) return false;
  const auto model = Model::load(file);
  if (!model || model->graph().inputs.empty()) return false;
  const std::vector<std::int64_t>& shape = model->graph().tensor(model->graph().inputs.front()).spec.shape;
  return shape.size() == 4 && std::cmp_equal(shape[section.layout == ImageLayout::kNchw ? 1 : 3], section.channel_count());
}

// Samples of bytes have no input section, but its normalisation.
Status normalise_bytes(ModelJob& loaded, const Note& note) {
  Job& job = loaded.job;
  const std::optional<InputSection>& own = loaded.own.settings.input;
  if (loaded.checkpoint) {
    TIDELINE_TRY(const Job before, parse_job(loaded.checkpoint->job, "the checkpoint's job"));
    job.mean = before.mean;
    job.std = before.std;
  } else if (own && own->channels == ChannelOrder::kGrey) {
    job.mean = own->mean[0];
    job.std = own->std[0];
    note(fmt::format("using the mean and std of {}", printable(loaded.own.file, 400)));
  }
  return {};
}

void note_input(const ModelJob& loaded, bool is_merged, const Note& note) {
  const std::string file = printable(loaded.own.file, 400);
  if (loaded.job.input && loaded.own.settings.input && loaded.job.input != loaded.own.settings.input)
    note(fmt::format("the preprocessing differs from that of {}: {}", file,
                     loaded.checkpoint ? "the run continues as it began" : "the keys of the job's data.input come first"));
  else if (is_merged && !loaded.checkpoint)
    note(fmt::format("using the preprocessing of {}", file));
}

}  // namespace

Result<ModelJob> load_model_job(const std::string& path, const ModelJobOptions& options) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, path));
  ModelJob loaded;
  std::string model = text_at(root, "model");
  const bool is_fetched = hub::is_reference(model) && hub::parse_reference(model);
  if (is_fetched) TIDELINE_CHECK_OK(hub::resolve_in_place(model, options.control));
  if (!model.empty() && !hub::is_reference(model)) {
    TIDELINE_TRY(loaded.own, read_own_config(is_fetched ? model : beside_job(path, model), options.note));
  }
  YamlNode defaults = value_at(loaded.own.yaml, "input");
  if (const std::string folder = text_at(value_at(root, "checkpoint"), "folder"); options.resume && !folder.empty()) {
    TIDELINE_TRY(loaded.checkpoint, load_checkpoint(beside_job(path, folder)));
    TIDELINE_TRY(const YamlNode before, parse_yaml(loaded.checkpoint->job, "the checkpoint's job"));
    defaults = value_at(value_at(before, "data"), "input");
  }
  const YamlNode data = value_at(root, "data");
  TIDELINE_TRY(YamlNode input, merged_input(data, defaults, loaded.checkpoint ? "the checkpoint" : loaded.own.file));
  if (input.present() && !loaded.checkpoint &&
      fits_only_alone(parse_job(text, path), parse_job(text, path, &input), is_fetched ? model : beside_job(path, model))) {
    options.note(fmt::format("the input section of {} is not used: it does not fit this job and its model",
                             printable(loaded.own.file, 400)));
    loaded.own.settings.input.reset();
    input = YamlNode(nullptr, "");
  }
  Job& job = loaded.job;
  TIDELINE_TRY(job, load_job(path, options.where, input.present() ? &input : nullptr));
  if (job.new_head)
    return value_at(root, "new_head").error("a job file cannot have this key: use `tideline train MODEL --new-head`");
  if (options.resume && !loaded.checkpoint)
    return Error{ErrorCode::kInvalidArgument, "--resume needs `checkpoint: {folder: DIR}` in the job"};
  if (is_fetched) job.model = model;
  if (job.teacher) TIDELINE_CHECK_OK(hub::resolve_in_place(job.teacher->model, options.control));
  if (!job.input && !job.recordings && !value_at(data, "mean").present() && !value_at(data, "std").present())
    TIDELINE_CHECK_OK(normalise_bytes(loaded, options.note));
  note_input(loaded, input.present(), options.note);
  return loaded;
}

Result<Job> parse_model_job(std::string_view text, const std::string& path) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, path));
  const std::string model = beside_job(path, text_at(root, "model"));
  TIDELINE_TRY(const OwnConfig own, read_own_config(model, [](const std::string&) {}));
  TIDELINE_TRY(const YamlNode input, merged_input(value_at(root, "data"), value_at(own.yaml, "input"), own.file));
  const bool is_completed = input.present() && !fits_only_alone(parse_job(text, path), parse_job(text, path, &input), model);
  return parse_job(text, path, is_completed ? &input : nullptr);
}

Result<std::string> read_whole_model(const std::string& path) {
  if (const auto names = data_file_names(path); !names || names->empty()) return read_file(path, limits::kTrainModelBytesMax);
  TIDELINE_TRY(Model model, Model::load(path));
  if (model.has_open_shapes()) {
    TIDELINE_TRY([[maybe_unused]] const auto closed, model.open_shapes());
  }
  TIDELINE_TRY(std::string bytes, model.onnx_bytes());
  if (bytes.size() > limits::kTrainModelBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has {} with its weights; at most {} are trained", printable(path, 400),
                             format_bytes(bytes.size()), format_bytes(limits::kTrainModelBytesMax))};
  return bytes;
}

}  // namespace tideline::train
