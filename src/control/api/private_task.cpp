#include "control/api/private_task.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/api/load_for_cuts.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/configured.h"
#include "models/load/multi_view.h"
#include "models/model/model_config.h"
#include "runtime/executors/private_executor.h"

namespace tideline {
namespace {

// For a model.yaml that could not be applied: `noise` names a block, and a public file has none.
bool has_noise_section(const std::string& config) {
  const auto text = read_file(config, limits::kConfigFileBytesMax);
  if (!text) return false;
  const auto parsed = parse_model_config(*text, config);
  return parsed && parsed->noise;
}

Result<LoadedPrivateModel> load_public_file(const TaskCaller& caller, const ModelArguments& model) {
  TIDELINE_TRY(const std::string bytes, read_file(model.model, limits::kModelFileBytesMax));
  auto device = decode_public_file(bytes);
  if (!device) return with_context(device.error(), printable(model.model, 400));
  const std::string name = std::filesystem::path(model.model).stem().string();
  auto loaded = load_model_bytes(device->stand_in, name, model, caller.control);
  if (!loaded && has_noise_section(model.config)) return private_noise_refusal();
  if (!loaded)
    return with_context(loaded.error(), model.config.empty()
                                            ? "a public file takes arrays, unless --config names the model.yaml of its owner"
                                            : "the public file with this model.yaml and input");
  TIDELINE_CHECK_OK(check_private_settings(*loaded));
  PrivateModel parts{std::move(*device), std::nullopt};
  return LoadedPrivateModel{std::move(*loaded), std::move(parts)};
}

Result<LoadedPrivateModel> load_and_split(const TaskCaller& caller, ModelArguments& model, const std::vector<std::string>& cuts) {
  TIDELINE_CHECK_OK(check_single_view(model.model));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(caller, model));
  TIDELINE_TRY(LoadedModel loaded, load_for_cuts(model, cuts, caller));
  std::optional<std::uint32_t> cut;
  if (!cuts.empty()) {
    TIDELINE_TRY(cut, blocks_before_cut(loaded.model.graph(), loaded.chain, cuts.front()));
  }
  TIDELINE_TRY(PrivateModel parts, split_for_private(loaded, cut));
  return LoadedPrivateModel{std::move(loaded), std::move(parts)};
}

// Anyone who can read the dealer's links or pose as the dealer can unmask everything, and so can an account's own authority.
Status check_private_links(const TaskCaller& caller, const PrivateRoles& roles) {
  if (caller.access.credentials) return {};
  for (const Address& address :
       {address_over(roles.device_to_server, roles.server), address_over(roles.device_to_dealer, roles.dealer),
        address_over(roles.server_to_dealer, roles.dealer)})
    if (!is_loopback(address))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--private needs --trust to reach {}: its parties need an authority that none of them holds "
                               "(docs/operate/security.md)",
                               to_string(address))};
  return {};
}

void note_private_limits(const TaskCaller& caller, const PrivateRun& run, bool is_local) {
  const PrivateRoles& roles = run.roles;
  if (is_local) {
    if (std::max({roles.device.slowdown, roles.server.slowdown, roles.dealer.slowdown}) > 1)
      caller.note("--private does not emulate `slowdown`");
    return;
  }
  if (run.model.server)
    caller.note("this is a trial: this process has all weights. To hide them, run the public file of `plan --private`");
  if (!caller.access.credentials)
    caller.note("without --trust the links are not encrypted: this machine's administrator can read input and weights");
  else if (roles.server.host == roles.dealer.host)
    caller.note("server and dealer have the same host: its owner can recover the input");
}

}  // namespace

Result<LoadedPrivateModel> load_private_model(const TaskCaller& caller, ModelArguments model,
                                              const std::vector<std::string>& cuts) {
  if (cuts.size() > 1)
    return Error{ErrorCode::kInvalidArgument,
                 "with --private, --cuts is one number or layer: the weights behind that cut are hidden"};
  const auto header = peek_private_file(model.model);
  if (header && header->kind == PrivateFileKind::kWeights)
    return Error{ErrorCode::kInvalidArgument, "this is the server's weights file: give the public file, or the ONNX model"};
  if (header && !cuts.empty())
    return Error{ErrorCode::kInvalidArgument, "the owner has fixed the cut of a public file: leave out --cuts"};
  if (cuts.empty()) model.cut_width = model.cut_width.value_or(1);
  TIDELINE_TRY(LoadedPrivateModel result, header ? load_public_file(caller, model) : load_and_split(caller, model, cuts));
  for (const std::string& approximation : result.parts.device.approximations) caller.note(approximation);
  if (!result.parts.device.scales)
    caller.note(
        "this public file has no range checks, so very small or large values give wrong results without an error: "
        "ask the model's owner for new files from `tideline plan --private`");
  if (!result.loaded.variants.empty()) caller.note("--private runs the full model, and none of its variants");
  return result;
}

Status check_private_task(const TaskSpec& spec, const Cluster& cluster, Features known, const TaskCaller& caller) {
  const bool is_local = spec.profile_source == ProfileSource::kEmulation;
  if (spec.in_flight > kPrivateInFlightMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("with --private, --in-flight is at most {}", kPrivateInFlightMax)};
  if (peek_private_file(spec.inputs.model.model)) {
    if (known.has(Feature::kVerify))
      return Error{ErrorCode::kInvalidArgument, "--verify needs the ONNX model: a public file has no weights"};
    if (is_local) return Error{ErrorCode::kInvalidArgument, "`local` starts the server too, so it needs the ONNX model"};
  }
  if (const ModelArguments& model = spec.inputs.model; (spec.entry & (kAtServe | kAtFleet)) != 0 && model.input.empty())
    if (const auto configured = configure(model); configured && configured->section)
      return Error{ErrorCode::kInvalidArgument,
                   spec.entry == kAtFleet
                       ? "--private needs a sample image: name one as the model's `input`"
                       : fmt::format("--private needs a sample image: put one beside the model, as {}.sample.jpg",
                                     printable(std::filesystem::path(model.model).stem().string()))};
  TIDELINE_TRY(const PrivateRoles roles, private_roles(cluster, spec.server, spec.dealer));
  return is_local ? Status() : check_private_links(caller, roles);
}

Result<Task> load_private_task(const TaskSpec& spec, const Cluster& cluster, Features known, const TaskCaller& caller) {
  TIDELINE_TRY(LoadedPrivateModel split, load_private_model(caller, spec.inputs.model, spec.choice.cuts));
  const auto run = std::make_shared<PrivateRun>();
  TIDELINE_TRY(run->roles, private_roles(cluster, spec.server, spec.dealer));
  run->model = std::move(split.parts);
  run->verify = known.has(Feature::kVerify);
  run->in_flight = std::max(spec.in_flight, 1U);
  note_private_limits(caller, *run, spec.profile_source == ProfileSource::kEmulation);
  return Task{.spec = spec, .loaded = std::move(split.loaded), .two_party = run};
}

}  // namespace tideline
