// The specs of Fleet and Task resources, as parts of a fleet file.
//
// Whoever may write a resource must not thereby get at the coordinator's host. So only listed keys pass, and none of them names a
// command, a device, a port, a variable of the environment, or a file other than a mounted Secret's. A key that the fleet file
// gains later is refused until it is listed here. The meaning of the keys is checked by the fleet file's own reader.
//
// Errors are kInvalidArgument and begin with the place in the resource: "spec.events[0].topic: ...". Thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "control/operator/api_names.h"
#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline::fleet_operator {

inline constexpr std::string_view kModelFileName = "model.onnx", kModelConfigName = "model.yaml";

struct ModelFile {
  std::string name;  // in the model's folder
  std::string url;
  Sha256 hash;
  std::string token_file = {};  // paths of Secrets; empty: none
  std::string ca_file = {};
  bool operator==(const ModelFile&) const = default;
};

struct ModelSpec {
  std::string name;
  std::vector<ModelFile> files;  // the first is the model
  std::string config;            // the text of model.yaml; empty: none
  std::string input;             // the name of one of `files`; empty: none
  Json source = Json::object();  // as the resource has it
  bool operator==(const ModelSpec&) const = default;
};

struct FleetSpec {
  Json labels = Json::object();  // that the pods of its nodes must have
  Json nodes = Json::array();    // outside the cluster
  Json links = Json::array();    // whose ends may be tiers
  std::vector<ModelSpec> models;
  Json settings = Json::object();  // the other keys of the fleet file, with the paths of Secrets
  Json source = Json::object();    // as the resource has it, without `models`
  bool operator==(const FleetSpec&) const = default;
};

// `secrets`: the folder in which Secrets are mounted; empty: there are none.
Result<FleetSpec> read_fleet_spec(const Json& spec, const std::string& secrets);
// What read_fleet_spec() reads as this.
Json write_fleet_spec(const FleetSpec& spec);
// The Task as an entry of `tasks`. It may contain a camera's password.
Result<Json> read_task_spec(const Json& task, const std::string& secrets);

// Refuses a model.yaml that could name a file outside its folder. Returns the further model.yaml files that it names.
Result<std::vector<std::string>> check_model_config(std::string_view text, std::string_view name);

// The text of a fleet file whose cluster is in "cluster.yaml". Entries are JSON, one on each line.
std::string fleet_file_text(const Json& settings, const std::vector<std::string>& models, const std::vector<std::string>& tasks);

// An error of the reader of a generated file, without that file, line and column, and with the key `from` replaced by `to`.
Error as_resource_error(const Error& error, std::string_view from, std::string_view to);

}  // namespace tideline::fleet_operator
