#include "planning/choose/plan_inputs.h"

#include <algorithm>
#include <map>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/device.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/codec/entropy_coded.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/source.h"
#include "models/load/configured.h"
#include "models/load/variants.h"
#include "models/model/model_config.h"
#include "planning/choose/host_now.h"
#include "planning/choose/inherited_profile.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/named_profiles.h"
#include "planning/choose/node_caches.h"
#include "planning/choose/profile_file.h"
#include "planning/choose/saved_plan.h"
#include "planning/cost/node_speeds.h"
#include "planning/measure/pieces.h"
#include "planning/plan/plan.h"
#include "planning/profile/gates.h"
#include "planning/profile/host_load.h"
#include "planning/profile/input_sizes.h"
#include "planning/profile/shared_blocks.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

Result<Profile> load_profile(const std::string& path) {
  if (path != kStandardInput) return read_profile_file(path);
  TIDELINE_TRY(const std::string text, read_source(path, limits::kConfigFileBytesMax));
  return parse_profile(text, source_name(path));
}

std::string input_name_of(const Chain& chain) {
  if (chain.signal) return chain.signal->is_sound() ? "the sound" : "the window";
  if (!chain.input || chain.blocks.empty() || !chain.blocks[0].step) return "the input tensor";
  switch (chain.input->encoding) {
    case ImageEncoding::kJpeg: return "the JPEG";
    case ImageEncoding::kPng: return "the PNG";
    case ImageEncoding::kAny: break;
  }
  return "the image file";
}

// Only the model's identity is compared when nothing on the command line says how it is cut: the profile knows that.
bool says_how_to_cut(const ModelArguments& arguments) {
  return !arguments.shapes.empty() || arguments.cut_width.value_or(1) != 1 || !arguments.input.empty() ||
         !arguments.values.empty();
}

Error other_model(const PlanInputArguments& arguments, const Profile& profile, std::string_view what) {
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the profile ({}) and {} {}: measure it again with `tideline profile`", printable(profile.model_name),
                           printable(arguments.model.model, 400), what)};
}

// All nodes must count the same.
void note_gates(const std::vector<GateSection>& gates, PlanInputs& inputs) {
  for (const GateSection& gate : gates) {
    const auto* exit = std::get_if<ExitGate>(&gate);
    if (exit == nullptr) continue;
    const auto is_it = [&](const GateProfile& known) { return known.exit == exit->output; };
    const auto unaware = std::find_if(inputs.profiles.begin(), inputs.profiles.end(), [&](const auto& profile) {
      return std::none_of(profile->gates.begin(), profile->gates.end(), is_it);
    });
    if (unaware != inputs.profiles.end()) {
      for (const auto& profile : inputs.profiles) std::erase_if(profile->gates, is_it);
      inputs.notes.push_back(
          fmt::format("the profile of {} has no data for the exit '{}', so plans ignore requests that take it: measure again "
                      "with `tideline profile`",
                      printable((*unaware)->host), printable(exit->output)));
    }
  }
}

// A host that was measured without the exit keeps it out of every plan.
void note_missing(const std::string& exit, PlanInputs& inputs) {
  for (const auto& profile : inputs.profiles)
    if (std::none_of(profile->exits.begin(), profile->exits.end(), [&](const auto& known) { return known.output == exit; }))
      inputs.notes.push_back(fmt::format(
          "the profile of {} has no data for the exit '{}', so no plan uses it: measure again with `tideline profile`",
          printable(profile->host), printable(exit)));
}

// Those that the profile has among its exits.
void count_gates(const std::vector<GateSection>& gates, std::uint32_t output_steps, Profile& profile) {
  profile.gates.clear();
  for (const GateSection& gate : gates)
    if (const auto* exit = std::get_if<ExitGate>(&gate))
      (void)add_gate(profile, {.exit = exit->output, .share = exit->share.value_or(0), .output_steps = output_steps});
}

// What the profile knows of the exit, with the bytes of this input.
std::optional<ExitProfile> find_exit(const Profile& profile, const Chain& chain) {
  for (ExitProfile known : profile.exits) {
    if (known.output != chain.exit->output || known.structure_sha256 != chain.structure_sha256 ||
        known.after + known.cuts.size() != chain.cuts.size())
      continue;
    known.chain_sha256 = chain.sha256;
    for (std::size_t i = 0; i < known.blocks.size(); ++i) known.blocks[i].name = chain.blocks[known.after + i].name;
    for (std::size_t i = 0; i < known.cuts.size(); ++i) known.cuts[i].bytes = chain.cuts[known.after + i].bytes;
    return known;
  }
  return std::nullopt;
}

// Exits and gates as model.yaml has them now: accuracies, shares, and the bytes of this input. What the profile lacks is left to
// note_missing() and note_gates().
void check_exits(const LoadedModel& loaded, Profile& profile) {
  if (loaded.accuracy) profile.accuracy = *loaded.accuracy;
  std::vector<ExitProfile> exits;
  for (const LoadedExit& exit : loaded.exits)
    if (auto known = find_exit(profile, exit.chain)) {
      known->accuracy = exit.accuracy;
      exits.push_back(std::move(*known));
    }
  // Once: an exit that only a gate names is then no exit of plans any more.
  if (profile.gates.empty() && !loaded.exit_gates.empty()) {
    Profile with_gates = profile;
    with_gates.exits.clear();
    for (const LoadedGate& gate : loaded.exit_gates)
      if (auto known = find_exit(profile, gate.chain)) with_gates.exits.push_back(std::move(*known));
    count_gates(loaded.gates, static_cast<std::uint32_t>(loaded.chain.output_steps.size()), with_gates);
    profile.gates = std::move(with_gates.gates);
  }
  profile.exits = std::move(exits);
}

void fit_to_input_size(const LoadedModel& loaded, Profile& profile, std::vector<std::string>& notes) {
  const Bytes bytes = loaded.chain.cuts.front().bytes;
  if (!takes_any_size(loaded.model.graph(), loaded.chain) || bytes == profile.cuts.front().bytes) return;
  if (!covers_input_size(profile, bytes))
    notes.push_back(
        fmt::format("the profile of {} has no input near {}, so its times are extrapolated: run `tideline profile` with a folder "
                    "of inputs of all sizes",
                    printable(profile.host), format_bytes(bytes)));
  profile = at_input_size(std::move(profile), bytes);
  estimate_memory(loaded.model.graph(), loaded.chain, profile);
}

// The sizes of the input given now, such as its image file. Around output steps the profile's measured sizes stay.
void use_input_sizes(const Chain& chain, Profile& profile) {
  const std::size_t end = chain.output_steps.empty() ? chain.cuts.size() : chain.output_cut();
  for (std::size_t cut = 0; cut < std::min(end, profile.cuts.size()); ++cut) profile.cuts[cut].bytes = chain.cuts[cut].bytes;
}

Status confirm_or_replace(const Cluster& cluster, PlanInputArguments arguments, const LoadedModel& loaded, const Control& control,
                          Profile& named, PlanInputs& inputs) {
  std::vector<std::size_t> users;
  for (std::size_t node = 0; node < inputs.by_node.size(); ++node)
    if (inputs.by_node[node] == &named) users.push_back(node);
  const Millis full_time{arguments.profile_seconds * 1e3};
  const auto profile_nodes = [&](const std::vector<std::size_t>& nodes, Millis time) -> Result<std::vector<std::string>> {
    if (!arguments.find_profiles || arguments.measures_here) return std::vector<std::string>(nodes.size());
    arguments.profile_seconds = time.count() / 1e3;
    const auto files = arguments.find_profiles(cluster, nodes, arguments, loaded, control);
    TIDELINE_CHECK_OK(control.check());
    return files ? *files : std::vector<std::string>(nodes.size());
  };
  TIDELINE_TRY(NamedProfileCheck check, check_named_profile(named, users, full_time, profile_nodes));
  inputs.notes.push_back(std::move(check.note));
  if (check.replacement) named = std::move(*check.replacement);
  return {};
}

Status inherit_profiles(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel& loaded,
                        const Control& control, PlanInputs& inputs) {
  const Chain& chain = loaded.chain;
  for (const auto& profile : inputs.profiles) {
    if (chain.sha256 == profile->chain_sha256 && chain.cuts.size() == profile->cuts.size()) continue;
    if (!has_same_structure(*profile, chain))
      return other_model(arguments, *profile,
                         chain.model_sha256 != profile->model_sha256
                             ? "are different models"
                             : "are cut differently (shapes, input section or cut width)");
    // The same model differs only in how many boxes its sample had.
    if (chain.model_sha256 != profile->model_sha256)
      TIDELINE_CHECK_OK(confirm_or_replace(cluster, arguments, loaded, control, *profile, inputs));
    inherit_profile(loaded, *profile);
  }
  return {};
}

Status check_chain(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel& loaded, const Control& control,
                   PlanInputs& inputs) {
  const Chain& chain = loaded.chain;
  TIDELINE_CHECK_OK(inherit_profiles(cluster, arguments, loaded, control, inputs));
  inputs.input_name = input_name_of(chain);
  if (auto hint = width_hint(loaded)) inputs.notes.push_back(std::move(*hint));
  for (const auto& each : inputs.profiles) {
    // Stored profiles may have other margins.
    if (loaded.model.graph().parameter_bytes >= kMarginFromBytes) estimate_memory(loaded.model.graph(), chain, *each);
    fit_to_input_size(loaded, *each, inputs.notes);
    check_exits(loaded, *each);
    use_input_sizes(chain, *each);
  }
  for (const LoadedExit& exit : loaded.exits) note_missing(exit.chain.exit->output, inputs);
  note_gates(loaded.gates, inputs);
  find_shared_cut(loaded.gates, &chain, inputs);
  return {};
}

// Whether the profiles are the model's, and its hosts as fast as they say.
Status check_loaded(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel& loaded,
                    const Control& control, PlanInputs& inputs) {
  TIDELINE_CHECK_OK(check_chain(cluster, arguments, loaded, control, inputs));
  if (!arguments.compares_host) return {};
  TIDELINE_TRY(inputs.hosts_now, hosts_now(loaded, cluster, inputs, control));
  return {};
}

void add_chains(const Profile& profile, std::vector<Sha256>& known) {
  known.insert(known.end(), {profile.chain_sha256, profile.structure_sha256});
  for (const Profile& variant : profile.variants) add_chains(variant, known);
}

// Cut as the profiles that are there have it.
ModelArguments as_profiled(ModelArguments model, const PlanInputs& inputs) {
  for (const auto& profile : inputs.profiles) add_chains(*profile, model.known_chains);
  return model;
}

Status load_and_check(const Cluster& cluster, const PlanInputArguments& arguments, const Control& control, PlanInputs& inputs) {
  TIDELINE_TRY(const LoadedModel own, load_model(as_profiled(arguments.model, inputs), control));
  return check_loaded(cluster, arguments, own, control, inputs);
}

// Accuracies and exits as model.yaml has them now, where the model itself is not run: the profile knows the rest.
Status read_exits(const std::string& path, const Model& model, PlanInputs& inputs) {
  if (path.empty()) return {};
  TIDELINE_TRY(const std::string yaml, read_source(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const ModelConfig config, parse_model_config(yaml, source_name(path)));
  for (const auto& profile : inputs.profiles)
    if (profile->noise != (config.noise ? write_noise_section(*config.noise) : ""))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the profile was not measured with the `noise` of {}: measure it again with `tideline profile`",
                               source_name(path))};
  std::vector<std::string> outputs;
  for (const TensorId id : model.graph().outputs) outputs.push_back(model.graph().tensor(id).spec.name);
  for (const ExitSection& exit : config.exits)
    if (std::find(outputs.begin(), outputs.end(), exit.output) == outputs.end())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}: an exit is '{}', but the outputs are: {}", source_name(path), printable(exit.output),
                               printable(fmt::format("{}", fmt::join(outputs, ", "))))};
  const auto named = [&](const ExitProfile& known) {
    return std::find_if(config.exits.begin(), config.exits.end(), [&](const auto& exit) { return exit.output == known.output; });
  };
  for (const auto& profile : inputs.profiles) {
    if (config.accuracy) profile->accuracy = *config.accuracy;
    count_gates(config.gates, config.output ? static_cast<std::uint32_t>(config.output->steps.size()) : 0, *profile);
    std::erase_if(profile->exits, [&](const ExitProfile& known) { return named(known) == config.exits.end(); });
    for (ExitProfile& known : profile->exits) known.accuracy = named(known)->accuracy;
  }
  for (const ExitSection& exit : config.exits) note_missing(exit.output, inputs);
  note_gates(config.gates, inputs);
  find_shared_cut(config.gates, nullptr, inputs);
  return {};
}

Status check_model(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel* loaded, const Control& control,
                   PlanInputs& inputs) {
  if (loaded != nullptr) return check_loaded(cluster, arguments, *loaded, control, inputs);
  if (says_how_to_cut(arguments.model)) return load_and_check(cluster, arguments, control, inputs);
  TIDELINE_TRY(const Model model, read_model(arguments.model.model, {}));
  const Profile& profile = *inputs.profiles.front();
  if (model.sha256() == profile.model_sha256) return read_exits(arguments.model.config, model, inputs);
  if (profile.structure_sha256 == Sha256{}) return other_model(arguments, profile, "are different models");
  return load_and_check(cluster, arguments, control, inputs);
}

// What the times stand on, once for all profiles.
void note_made_up(PlanInputs& inputs) {
  for (const auto& profile : inputs.profiles)
    for (const std::string& name : profile->made_up_inputs)
      if (std::find(inputs.made_up_inputs.begin(), inputs.made_up_inputs.end(), name) == inputs.made_up_inputs.end())
        inputs.made_up_inputs.push_back(name);
}

void note_busy_hosts(const Cluster& cluster, PlanInputs& inputs) {
  std::vector<std::string> busy;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
    if (is_from_busy_host(*inputs.by_node[node])) busy.push_back(cluster.nodes[node].name);
  if (busy.empty()) return;
  inputs.notes.push_back(
      fmt::format("the profile of {} is from a busy host, so the times of single layers may be wrong: run "
                  "`tideline profile` when it is idle",
                  fmt::join(busy, ", ")));
}

Status measure_missing(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel& loaded,
                       const Control& control, PlanInputs& inputs) {
  inputs.input_name = input_name_of(loaded.chain);
  if (auto hint = width_hint(loaded)) inputs.notes.push_back(std::move(*hint));
  // Without its codec such a cut would be priced at several times its size.
  std::vector<std::string> codecs = arguments.codecs;
  if (has_entropy_coded_cut(loaded.chain) && std::ranges::count(codecs, kRangeCodec) == 0) codecs.emplace_back(kRangeCodec);
  std::map<std::pair<int, std::string>, const Profile*> measured;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    if (inputs.by_node[node] != nullptr) continue;
    const Node& stated = cluster.nodes[node];
    const std::pair kind{stated.threads, stated.device == "cpu" ? "" : stated.device};
    if (!measured.contains(kind)) {
      // The nodes of one kind share the profile, so it has speeds if any of them can use those.
      const auto wide =
          std::ranges::find_if(cluster.nodes, [](const Node& any) { return uses_idle_cores(any) && any.workers > 1; });
      const Node& like = wide != cluster.nodes.end() && kind.first == 1 && kind.second.empty() ? *wide : stated;
      TIDELINE_TRY(Profile profile, measure_here(loaded, like, Millis{arguments.profile_seconds * 1e3}, codecs, control));
      inputs.profiles.push_back(std::make_unique<Profile>(std::move(profile)));
      measured[kind] = inputs.profiles.back().get();
      if (stated.threads > allowed_cores())
        inputs.notes.push_back(fmt::format("{} threads were timed on this host's {} core(s), so node '{}' may be much faster",
                                           stated.threads, allowed_cores(), stated.name));
    }
    inputs.by_node[node] = measured[kind];
  }
  if (arguments.profile_out.empty()) {
    inputs.notes.push_back(
        "profiled on this host; to reuse the profile, save it with --profile-out FILE and pass it with --profile FILE");
    return {};
  }
  if (measured.size() > 1)
    return Error{ErrorCode::kInvalidArgument,
                 "--profile-out keeps one profile, but the nodes have different numbers of threads or devices: use `tideline "
                 "profile` for each"};
  TIDELINE_CHECK_OK(write_file_atomic(arguments.profile_out, write_profile(*measured.begin()->second)));
  inputs.notes.push_back(fmt::format("wrote {0}; give it with --profile {0} next time", printable(arguments.profile_out, 400)));
  return {};
}

// Times that nobody measured are called so, with what is to be expected of them.
void note_prediction(PlanInputs& inputs, const Profile& profile, const std::string& file) {
  if (profile.is_short)
    inputs.notes.push_back(
        fmt::format("{} is a short profile, without codecs and the costs of cuts; `tideline profile` "
                    "measures a full one",
                    printable(file, 400)));
  if (!profile.prediction) return;
  inputs.notes.push_back(
      fmt::format("{}: the times of {} on {} are predicted ({}), not measured: typical error {:.0f} % (median), {:.0f} % (p90)",
                  printable(file, 400), printable(profile.model_name), printable(profile.host), printable(profile.prediction->by),
                  100 * profile.prediction->expected_error, 100 * profile.prediction->expected_error_p90));
}

// Those of the nodes that still have none, as far as somebody else knows them.
Status find_missing(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel& loaded,
                    const Control& control, PlanInputs& inputs) {
  std::vector<std::size_t> missing;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
    if (inputs.by_node[node] == nullptr) missing.push_back(node);
  TIDELINE_TRY(const std::vector<std::string> files, arguments.find_profiles(cluster, missing, arguments, loaded, control));
  for (std::size_t i = 0; i < missing.size(); ++i) {
    if (files[i].empty()) continue;
    TIDELINE_TRY(Profile profile, load_profile(files[i]));
    // Of this input, and with the exits as they are now.
    check_exits(loaded, profile);
    use_input_sizes(loaded.chain, profile);
    inputs.profiles.push_back(std::make_unique<Profile>(std::move(profile)));
    inputs.by_node[missing[i]] = inputs.profiles.back().get();
  }
  return {};
}

bool is_complete(const PlanInputs& inputs) { return std::ranges::find(inputs.by_node, nullptr) == inputs.by_node.end(); }

// Finds or measures the missing profiles, and checks the given ones. REQUIRES: `model` unless every node has a profile.
Status complete_profiles(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel* model,
                         const Control& control, PlanInputs& inputs) {
  if (!is_complete(inputs) && arguments.find_profiles && !arguments.measures_here && arguments.profile_out.empty())
    TIDELINE_CHECK_OK(find_missing(cluster, arguments, *model, control, inputs));
  if (!is_complete(inputs)) {
    TIDELINE_CHECK_OK(inherit_profiles(cluster, arguments, *model, control, inputs));
    TIDELINE_CHECK_OK(measure_missing(cluster, arguments, *model, control, inputs));
    for (const auto& profile : inputs.profiles) check_exits(*model, *profile);
    note_gates(model->gates, inputs);
    find_shared_cut(model->gates, &model->chain, inputs);
    return {};
  }
  if (!inputs.profiles[0]->blocks.empty() && inputs.profiles[0]->blocks[0].name == to_string(InputStep::kDecode))
    inputs.input_name = "the image file";
  if (!inputs.profiles[0]->blocks.empty() && inputs.profiles[0]->blocks[0].name == to_string(InputStep::kResample))
    inputs.input_name = "the sound";
  return arguments.model.model.empty() ? Status() : check_model(cluster, arguments, model, control, inputs);
}

// The profiles of one variant, from the same sources as the full model's: out of the same `files` (by node), or found or measured
// now. Nothing, with a note, if a file lacks it.
Result<std::optional<PlanInputs>> variant_inputs(const Cluster& cluster, PlanInputArguments arguments,
                                                 const LoadedVariant& variant, const std::vector<std::string>& files,
                                                 const Control& control, PlanInputs& full) {
  PlanInputs own;
  for (std::size_t node = 0; node < files.size(); ++node) {
    own.by_node.push_back(nullptr);
    if (files[node].empty()) continue;
    const Profile* const known = variant_profile(*full.by_node[node], variant.name);
    if (known == nullptr) {
      full.notes.push_back(
          fmt::format("{} has no data for the variant '{}', so no plan uses it: measure again with `tideline profile`",
                      printable(files[node], 400), variant.name));
      return std::optional<PlanInputs>();
    }
    own.by_node.back() = own.profiles.emplace_back(std::make_unique<Profile>(*known)).get();
  }
  arguments.model = variant_arguments(std::move(arguments.model), variant.name, variant.file);
  arguments.measures_here = arguments.measures_here || !arguments.profile_out.empty();
  arguments.profile_out.clear();
  arguments.compares_host = false;
  if (Status completed = complete_profiles(cluster, arguments, variant.loaded.get(), control, own); !completed)
    return with_context(std::move(completed).error(), fmt::format("variant '{}'", variant.name));
  return std::optional(std::move(own));
}

Result<std::vector<LoadedVariant>> listed_variants(ModelArguments arguments, const LoadedModel* model) {
  if (model != nullptr) return model->variants;
  std::vector<LoadedVariant> variants;
  // It has been read, and cannot have variants.
  if (arguments.config == kStandardInput) return variants;
  arguments.needs_labels = false;
  TIDELINE_TRY(const Configured configured, configure(arguments));
  for (const VariantSection& variant : configured.variants) variants.push_back({variant.name, variant.model, variant.accuracy});
  return variants;
}

// Afterwards Profile::variants has exactly the variants that plans may use.
Status add_variants(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel* model,
                    const std::vector<std::string>& files, const Control& control, PlanInputs& inputs) {
  // Without the model the profiles say all.
  if (arguments.model.model.empty() && arguments.variants_from) return {};
  TIDELINE_TRY(const std::vector<LoadedVariant> variants, listed_variants(arguments.model, model));
  std::vector<std::pair<const LoadedVariant*, PlanInputs>> measured;
  for (const LoadedVariant& variant : variants) {
    if (!arguments.variants_from || !is_accurate_enough(variant.accuracy, *arguments.variants_from)) continue;
    TIDELINE_TRY(std::optional<PlanInputs> own, variant_inputs(cluster, arguments, variant, files, control, inputs));
    if (own) measured.emplace_back(&variant, std::move(*own));
  }
  if (!variants.empty() && !arguments.variants_from)
    inputs.notes.emplace_back(
        "the variants of model.yaml are not used: they need --limit accuracy=A, and cannot be combined with --cuts, --deadline, "
        "--exit, --split, min-cut, a sweep or a plan file of the full model");
  for (const auto& profile : inputs.profiles) {
    profile->variants.clear();
    const auto node = static_cast<std::size_t>(std::ranges::find(inputs.by_node, profile.get()) - inputs.by_node.begin());
    for (const auto& [variant, own] : measured)
      set_variant_profile(*profile, variant->name, variant->accuracy, *own.by_node[node]);
  }
  const auto written = std::ranges::find(files, "");
  if (measured.empty() || arguments.profile_out.empty() || written == files.end()) return {};
  return write_file_atomic(arguments.profile_out,
                           write_profile(*inputs.by_node[static_cast<std::size_t>(written - files.begin())]));
}

}  // namespace

Result<PlanInputs> load_plan_inputs(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel* model,
                                    const Control& control) {
  TIDELINE_TRY(const std::vector<std::string> files, profile_files(cluster, arguments.profiles));
  PlanInputs inputs{.input_name = "the input"};
  std::map<std::string, const Profile*> loaded;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const Profile* profile = nullptr;
    if (!files[node].empty()) {
      if (!loaded.contains(files[node])) {
        TIDELINE_TRY(Profile read, load_profile(files[node]));
        inputs.profiles.push_back(std::make_unique<Profile>(std::move(read)));
        loaded[files[node]] = inputs.profiles.back().get();
        note_prediction(inputs, *loaded[files[node]], files[node]);
      }
      profile = loaded[files[node]];
      if (profile->threads != cluster.nodes[node].threads)
        inputs.notes.push_back(fmt::format("{} was measured with {} threads, but {} has {}", printable(files[node], 400),
                                           profile->threads, cluster.nodes[node].name, cluster.nodes[node].threads));
      if (const std::string& device = cluster.nodes[node].device; !device.empty() && device != device_of_engine(profile->engine))
        inputs.notes.push_back(fmt::format("{} was measured on {}, but {} has {}", printable(files[node], 400),
                                           device_of_engine(profile->engine), cluster.nodes[node].name, device));
    }
    inputs.by_node.push_back(profile);
  }
  std::optional<LoadedModel> own;
  if (model == nullptr && !is_complete(inputs)) {
    if (arguments.model.model.empty())
      return Error{ErrorCode::kInvalidArgument, "give the MODEL to profile, or a --profile for every node"};
    const ModelArguments cut = as_profiled(arguments.model, inputs);
    TIDELINE_TRY(own, load_model(cut, control));
    if (arguments.variants_from) TIDELINE_CHECK_OK(load_variants(*own, cut, *arguments.variants_from, control));
    model = &*own;
  }
  TIDELINE_CHECK_OK(complete_profiles(cluster, arguments, model, control, inputs));
  TIDELINE_CHECK_OK(add_variants(cluster, arguments, model, files, control, inputs));
  for (const auto& profile : inputs.profiles) share_block_times(*profile);
  note_made_up(inputs);
  note_busy_hosts(cluster, inputs);
  return inputs;
}

Status PlanInputs::leave_by(const std::string& exit) {
  for (const auto& profile : profiles) {
    TIDELINE_TRY(*profile, at_exit(*profile, exit));
  }
  return {};
}

std::vector<Sha256> known_chains(const Cluster& cluster, const std::vector<std::string>& profiles, const std::string& plan) {
  std::vector<Sha256> known;
  // Standard input can be read once.
  if (!plan.empty() && plan != "-")
    if (const auto saved = read_saved_plan(plan)) {
      known.push_back(saved->plan.chain_sha256);
      if (saved->scope) known.push_back(saved->scope->blocks_sha256.value_or(saved->scope->structure_sha256));
    }
  if (const auto files = profile_files(cluster, profiles))
    for (const std::string& file : *files)
      if (!file.empty() && file != "-")
        if (const auto profile = load_profile(file)) add_chains(*profile, known);
  return known;
}

void use_measured_power(Cluster& cluster, PlanInputs& inputs) {
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    Node& node = cluster.nodes[i];
    const auto& measured = inputs.by_node[i]->power;
    if (node.power || !measured) continue;
    // Of links nothing was measured: sending and receiving count as idling.
    node.power = Power{.compute_w = std::max(measured->compute_w, measured->idle_w),
                       .transmit_w = measured->idle_w,
                       .receive_w = measured->idle_w,
                       .idle_w = measured->idle_w};
    inputs.notes.push_back(
        fmt::format("power of {} comes from the profile, measured by {}: {:.2f} W computing, {:.2f} W idle and transferring; set "
                    "`power` in the cluster file to override it",
                    node.name, printable(measured->method), node.power->compute_w, measured->idle_w));
  }
}

}  // namespace tideline
