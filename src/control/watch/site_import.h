// Import: turns the absolute paths of a Site into those of its folder, and collects what has to be copied for that. A value.
#pragma once

#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "control/watch/site.h"
#include "core/base/yaml.h"

namespace tideline::watch {

// As fingerprint(), of a file's content.
std::string file_fingerprint(const std::string& path);

// Adds the values of a model.yaml that may name files.
void find_file_names(const YamlNode& node, std::set<std::string>& names);

struct Import {
  std::string folder;
  site::Texts copies = {};  // by name: the original
  Files files = {};
  std::vector<std::string> notes = {};

  // `into`, `second_into`: the folders for the copies of the two models.
  Status take(Site& site, const std::string& into = "models", const std::string& second_into = "models/second");
  // Either may be empty.
  Status take_model(std::string& model, std::string& config, const std::filesystem::path& into);
  // False, without a change, for a path outside the folder.
  bool make_relative(std::string& path) const;
  // The same, but it leaves a note.
  void refer_to(std::string& path);
  // The fingerprints of the models' files, as in site::Settings::origins. A hash of a password could be guessed from.
  site::Texts origins() const;

  void copy_secret(std::string& path);
  Status copy_model(const std::filesystem::path& file, const std::filesystem::path& name);
  Status copy_config(const std::filesystem::path& file, const std::filesystem::path& name, bool is_nested = false);
};

}  // namespace tideline::watch
