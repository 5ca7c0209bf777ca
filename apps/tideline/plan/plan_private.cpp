#include "plan_private.h"

#include <filesystem>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/api/private_task.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "models/twoparty/range.h"
#include "options/model_options.h"
#include "options/task_options.h"
#include "private_report.h"

namespace tideline::app {
namespace {

// Only a file of its own kind is replaced. That also keeps the model's external data and labels safe, and catches swapped
// options, which would put the weights into the file that devices get.
Status check_private_output(std::string_view flag, const std::string& path, PrivateFileKind kind) {
  std::error_code error;
  if (std::filesystem::file_size(path, error) == 0 || error) return {};
  if (const auto header = peek_private_file(path); header && header->kind == kind) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} would overwrite '{}', which is not a {} file; choose another name, or delete it", flag,
                           printable(path, 400), kind == PrivateFileKind::kPublic ? "public" : "weights")};
}

Status check_private_outputs(const PrivateArguments& arguments) {
  if (arguments.public_out.empty() != arguments.weights_out.empty())
    return Error{ErrorCode::kInvalidArgument, "--public-out and --weights-out need each other: the two files share a random id"};
  if (arguments.public_out.empty()) return {};
  const auto resolved = [](const std::string& path) {
    std::error_code error;
    const std::filesystem::path absolute = std::filesystem::absolute(path, error);
    const std::filesystem::path canonical = std::filesystem::weakly_canonical(absolute, error);
    return error ? absolute : canonical;
  };
  if (resolved(arguments.public_out) == resolved(arguments.weights_out))
    return Error{ErrorCode::kInvalidArgument, "--public-out and --weights-out must be different files"};
  TIDELINE_CHECK_OK(check_private_output("--public-out", arguments.public_out, PrivateFileKind::kPublic));
  return check_private_output("--weights-out", arguments.weights_out, PrivateFileKind::kWeights);
}

Status write_private_outputs(const Context& context, const PrivateArguments& arguments, const PrivateModel& parts) {
  if (arguments.public_out.empty()) return {};
  if (!parts.server)
    return Error{ErrorCode::kInvalidArgument, "--weights-out needs the ONNX model: a public file has no weights"};
  // The weights last: the public files on devices need the old ones, whose id cannot be drawn again.
  const auto old_weights = peek_private_file(arguments.weights_out);
  const auto old_public = read_file(arguments.public_out, limits::kModelFileBytesMax);
  TIDELINE_CHECK_OK(write_file_atomic(arguments.public_out, encode_public_file(parts.device)));
  if (Status written = write_private_file(arguments.weights_out, encode_weights_file(*parts.server)); !written) {
    if (old_public) static_cast<void>(write_file_atomic(arguments.public_out, *old_public));
    return written;
  }
  if (old_weights)
    print_note(context, fmt::format("'{}' had other weights: the public files of those do not work with the new ones",
                                    printable(arguments.weights_out)));
  if (!context.quiet)
    fmt::print(stderr, "wrote {} for the devices, and {} for the server only\n", arguments.public_out, arguments.weights_out);
  return {};
}

struct PrivatePrediction {
  PrivateRoles roles;
  PrivateTimes times;
};

void print_private_plan(const Context& context, const PrivateModel& parts, const std::optional<PrivatePrediction>& prediction) {
  const PublicModel& model = parts.device;
  std::optional<double> safe, most;
  if (model.scales && parts.server) safe = twoparty::safe_magnitude(parts.server->circuit, parts.server->weights, *model.scales);
  if (model.scales) most = twoparty::input_limit(*model.scales);
  const twoparty::Cost cost = twoparty::cost_of(model.circuit);
  const PrivateTraffic traffic = traffic_of(cost);
  std::vector<std::string> cut;
  for (const TensorSpec& spec : model.circuit.inputs) cut.push_back(printable(spec.name));
  if (context.output == Output::kJson) {
    nlohmann::json json = traffic_json(traffic);
    json["cut"] = cut;
    json["hidden_weights"] = cost.weights;
    json["safe_magnitude"] = safe ? nlohmann::json(*safe) : nlohmann::json(nullptr);
    json["max_magnitude"] = most ? nlohmann::json(*most) : nlohmann::json(nullptr);
    json["approximations"] = model.approximations;
    json["latency_ms"] = prediction ? nlohmann::json(prediction->times.total().count()) : nlohmann::json(nullptr);
    fmt::print("{}\n", nlohmann::json{{"private", json}}.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    return;
  }
  if (is_prose(context))
    fmt::print("private from '{}' on, with {} hidden weights; the device has {}\n{}\n", fmt::join(cut, "', '"), cost.weights,
               model.head.empty() ? "no layers" : "the layers before it", describe(traffic));
  if (is_prose(context) && most)
    fmt::print("values at the cut must be within +-{}; a request whose hidden values would overflow is refused{}\n", *most,
               safe ? fmt::format(", which none within +-{} is", *safe) : "");
  if (!prediction) return;
  const PrivateRoles& roles = prediction->roles;
  report::Table table({{"one request", "what", report::Table::kLeft}, {"predicted", "predicted_ms"}});
  const auto add = [&](const std::string& what, Millis time) { table.add({what, {format_millis(time), time.count()}}); };
  for (const PrivateRow& row :
       private_rows({roles.device.name, roles.server.name, roles.dealer.name}, traffic, prediction->times))
    add(row.what, row.time);
  add("latency", prediction->times.total());
  if (is_prose(context)) fmt::print("\n");
  print_table(context, table, "  ");
}

}  // namespace

std::shared_ptr<PrivateArguments> add_private_plan_options(CLI::App& command) {
  auto arguments = std::make_shared<PrivateArguments>();
  command.add_option("--public-out", arguments->public_out, "With --private: write the file for devices, without hidden weights")
      ->type_name("FILE");
  command
      .add_option("--weights-out", arguments->weights_out, "With --private: write the file for `tideline node --private-models`")
      ->type_name("FILE");
  return arguments;
}

Status plan_privately(const Context& context, const PrivateArguments& arguments, const TaskSpec& spec) {
  ModelArguments model = spec.inputs.model;
  if (model.model.empty()) CLI::refuse("--private", "needs a MODEL: an .onnx file or a public file");
  TIDELINE_CHECK_OK(check_private_outputs(arguments));
  std::optional<PrivatePrediction> prediction;
  if (!spec.cluster.empty()) {
    TIDELINE_TRY(const Cluster nodes, open_cluster(context, spec.cluster, {.name = spec.source}));
    TIDELINE_TRY(prediction.emplace().roles, private_roles(nodes, spec.server, spec.dealer));
  } else if (!spec.server.empty() || !spec.dealer.empty() || is_csv(context)) {
    return Error{ErrorCode::kInvalidArgument, "--server, --dealer and -o csv need --cluster"};
  }
  model.needs_sample = false;
  TIDELINE_TRY(const LoadedPrivateModel split,
               load_private_model(without_results(caller_of(context)), std::move(model), spec.choice.cuts));
  if (prediction) {
    TIDELINE_TRY(prediction->times, predict_private(split.parts.device.circuit, prediction->roles));
    print_note(context, "times are this host's, multiplied by each node's `slowdown`, without the blocks that run in the clear");
  }
  TIDELINE_CHECK_OK(write_private_outputs(context, arguments, split.parts));
  print_private_plan(context, split.parts, prediction);
  return {};
}

}  // namespace tideline::app
