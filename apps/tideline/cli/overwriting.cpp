#include "overwriting.h"

#include <array>
#include <filesystem>
#include <map>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/base/yaml.h"

namespace tideline::app {
namespace {

constexpr std::array kOutputs{"--out",         "--plan-out", "--profile-out", "--corrected-plan", "--fleet-out", "--public-out",
                              "--weights-out", "--report",   "--svg",         "--curve",          "--events",    "--picture"};
constexpr std::array kInputs{
    "model",         "job",       "sources",        "FILE",         "APP",          "CLUSTER",         "TOPOLOGY",
    "cluster-file",  "--config",  "--cluster",      "--input",      "--table",      "--leakage-file",  "--then",
    "--then-config", "--reader",  "--characters",   "--profile",    "--plan",       "--compare",       "--history",
    "--trace",       "--weights", "--sinks",        "--emulate",    "--predict",    "--from-profiles", "file",
    "--models",      "--cameras", "--api-key-file", "--login-file", "--token-file", "--https-key",     "--https-certificate"};

// Whether the output is a new version of that input.
bool updates(std::string_view output, std::string_view input) {
  if (output == "--plan-out" || output == "--corrected-plan") return input == "--plan" || input == "--compare";
  if (output == "--profile-out") return input == "--profile";
  // Of `local up`.
  return output == "--out" && input == "cluster-file";
}

std::vector<std::string> protected_from(std::string_view output, const CLI::App& command) {
  std::vector<std::string> files;
  for (const char* input : kInputs) {
    if (updates(output, input)) continue;
    for (const std::string& value : command.given_values(input)) {
      files.push_back(value);
      // As in --input NAME=FILE and --profile NODE=FILE.
      if (const std::size_t equals = value.find('='); equals != std::string::npos) files.push_back(value.substr(equals + 1));
    }
  }
  return files;
}

// A sink may be a map, as in fleet.yaml.
std::vector<std::string> written_by(std::string_view output, const CLI::App& command) {
  std::vector<std::string> files = command.given_values(std::string(output));
  if (output != "--events") return files;
  for (std::string& file : files)
    if (const auto sink = parse_yaml(file, output); sink && file.starts_with('{'))
      if (auto map = sink->map())
        if (auto name = map->optional("file").text()) file = std::move(*name);
  return files;
}

}  // namespace

Status refuse_overwriting(std::string_view flag, const std::string& output, const std::vector<std::string>& inputs) {
  for (const std::string& input : inputs)
    if (std::error_code ignored; std::filesystem::equivalent(output, input, ignored))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} would overwrite the input '{}'; choose another name", flag, printable(input, 400))};
  return {};
}

Status refuse_overwriting_arguments(const CLI::App& command) {
  std::map<std::filesystem::path, std::string_view> written;
  for (const std::string_view flag : kOutputs)
    for (const std::string& output : written_by(flag, command)) {
      std::error_code ignored;
      const std::filesystem::file_status status = std::filesystem::status(output, ignored);
      // Several outputs may share a terminal or a pipe.
      if (output == "-" || (exists(status) && !is_regular_file(status))) continue;
      TIDELINE_CHECK_OK(refuse_overwriting(flag, output, protected_from(flag, command)));
      const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(output, ignored), ignored);
      if (const std::string_view first = written.try_emplace(path, flag).first->second; first != flag && !path.empty())
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("{} and {} both name '{}'; choose another name", first, flag, printable(output, 400))};
    }
  return {};
}

}  // namespace tideline::app
