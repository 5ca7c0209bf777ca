#include "privacy_command.h"

#include <fmt/ranges.h>

#include "cli/page_file.h"
#include "options/hub_models.h"

namespace tideline::app {

void add_privacy_options(CLI::App& command, PrivacyArguments& arguments, Context& context) {
  train::leakage::Request& request = arguments.request;
  command.add_option("model", request.model.model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("--data", request.data,
                  "Images like those to protect: a folder, idx:PREFIX or npy:FOLDER; no labels are needed")
      ->required()
      ->type_name("SET");
  command.add_option("--test-data", request.test_data, "Held-out images (default: a random 15 % of --data)")->type_name("SET");
  command.add_option("--config", request.model.config, "model.yaml, as for `tideline plan`")->type_name("FILE");
  command.add_option("--shape", request.model.shapes, "Shape of a dynamic input, as for `tideline plan`")
      ->further(CLI::has_equals)
      ->type_name("NAME=DIMS");
  request.model.cut_width.reset();
  command.add_option("--cut-width", request.model.cut_width, "Maximum number of tensors in a cut, as for `tideline plan`")
      ->check(CLI::Range(1U, 64U))
      ->type_name("N");
  command.add_option("--mean", request.mean,
                     "Without an input section, byte samples are normalised as (byte / 255 - mean) / std (default: 0)");
  command.add_option("--std", request.std, "See --mean (default: 1)");
  command
      .add_option("--cuts", request.cuts,
                  fmt::format("Cuts to measure, by number or by the block before them (default: up to {}, evenly spaced)",
                              train::leakage::kDefaultCutsMax))
      ->delimiter(',')
      ->expected(1)
      ->take_all()
      ->type_name("CUT[,CUT...]");
  command.add_option("--samples", request.samples, "Use at most this many images")
      ->check(CLI::Range(train::leakage::kImagesMin, std::size_t{10'000'000}))
      ->capture_default_str()
      ->type_name("N");
  command.add_option("--steps", request.steps, "Training steps of each decoder network; 0: ridge regression only")
      ->check(CLI::Range(std::size_t{0}, std::size_t{10'000'000}))
      ->capture_default_str()
      ->type_name("N");
  command.add_option("--size", request.side, "Larger images are halved until their longer side is at most this")
      ->check(CLI::Range(8U, 4096U))
      ->capture_default_str()
      ->type_name("PIXELS");
  command
      .add_option_function<std::string>(
          "--memory",
          [&request](const std::string& text) {
            const auto bytes = parse_bytes(text);
            if (!bytes) CLI::refuse("--memory", bytes.error().message);
            request.memory_bytes = *bytes;
          },
          "Memory for images and features; large cuts get fewer images (default: 2GB)")
      ->type_name("BYTES");
  command.add_option("--seed", request.seed, "Seed of the choice of images and of training")->capture_default_str();
  command.add_option("--out", arguments.out, "The file for `--limit leakage` (default: NAME.leakage.json beside the model)")
      ->type_name("FILE");
  command.add_option("--save-images", arguments.save_images, "Folder for the held-out images and their reconstructions, as .npy")
      ->type_name("DIR");
  add_report_option(command, arguments.report, "the originals and their reconstructions from each cut");
  add_output_option(command, context, true);
}

std::vector<std::string> privacy_words(const PrivacyArguments& arguments) {
  const train::leakage::Request& request = arguments.request;
  std::vector<std::string> words;
  const auto add = [&](std::string_view option, const auto& value) {
    if (const std::string text = fmt::format("{}", value); !text.empty()) words.push_back(fmt::format("{}={}", option, text));
  };
  add("--data", request.data);
  add("--test-data", request.test_data);
  add("--config", request.model.config);
  for (const std::string& shape : request.model.shapes) add("--shape", shape);
  if (request.model.cut_width) add("--cut-width", *request.model.cut_width);
  if (request.mean) add("--mean", *request.mean);
  if (request.std) add("--std", *request.std);
  add("--cuts", fmt::format("{}", fmt::join(request.cuts, ",")));
  add("--samples", request.samples);
  add("--steps", request.steps);
  add("--size", request.side);
  add("--memory", fmt::format("{}B", request.memory_bytes));
  add("--seed", request.seed);
  add("--out", arguments.out);
  add("--save-images", arguments.save_images);
  add("--report", arguments.report);
  words.push_back(request.model.model.starts_with('-') ? "./" + request.model.model : request.model.model);
  return words;
}

}  // namespace tideline::app
