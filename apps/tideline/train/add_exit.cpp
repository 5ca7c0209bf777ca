#include "add_exit.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/platform/writable.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "train/exits/add_exit.h"
#include "train/files/model_job.h"
#include "train_job.h"

namespace tideline::app {

void add_exit_options(CLI::App& command, AddExitArguments& arguments) {
  command
      .add_option("--add-exit", arguments.cut,
                  "Add an early exit after this block (a name or cut from `tideline inspect`) and train only the exit; --out "
                  "receives model.onnx with the extra output, and model.yaml")
      ->type_name("CUT");
  command
      .add_option(
          "--joint", arguments.joint,
          "With --add-exit: also train the whole model; the exit's loss gets this weight, the final output's loss 1 (BranchyNet)")
      ->check(CLI::Range(1e-6, 1e6))
      ->type_name("WEIGHT");
}

Status run_add_exit(const Context& context, const AddExitArguments& arguments, const std::string& job, const std::string& out) {
  TIDELINE_TRY(const std::string program, training_program());
  const train::Note note = [&](const std::string& text) { print_note(context, text); };
  TIDELINE_TRY(const train::ModelJob loaded, train::load_model_job(job, {.control = caller_of(context).control, .note = note}));
  const train::AddExitRequest request{
      .job = loaded.job, .cut = arguments.cut, .joint = arguments.joint, .out = out, .own = loaded.own};
  TIDELINE_CHECK_OK(check_writable(out, 0));
  const train::AddExitControl control{
      .train = [&](const train::Job& each,
                   const std::string& folder) { return train_job(context, program, each, folder, "the exit"); },
      .evaluate = {.cancel = context.interrupted},
      .note = note};
  TIDELINE_TRY(const train::AddedExit added, train::add_exit(request, control));
  if (context.output == Output::kJson) {
    nlohmann::json json{{"model", added.model},  {"config", added.config},     {"exit", added.exit},
                        {"behind", added.block}, {"accuracy", added.accuracy}, {"exits", nlohmann::json::array()}};
    json["accuracy_before"] = added.accuracy_before;
    for (const auto& exit : added.exits) json["exits"].push_back({{"output", exit.output}, {"accuracy", exit.accuracy}});
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    return {};
  }
  report::Table table({{"output", "output", report::Table::kLeft}, {"accuracy", "accuracy"}});
  const auto add = [&](const std::string& name, double accuracy) {
    table.add({name, {fmt::format("{:.2f} %", 100 * accuracy), accuracy}});
  };
  for (const auto& exit : added.exits) add(exit.output, exit.accuracy);
  add("the whole model", added.accuracy);
  print_table(context, table);
  if (is_prose(context) && arguments.joint) fmt::print("the whole model had {:.2f} % before\n", 100 * added.accuracy_before);
  if (is_prose(context)) fmt::print("added {} after {}: {}, {}\n", added.exit, printable(added.block), added.model, added.config);
  return {};
}

}  // namespace tideline::app
