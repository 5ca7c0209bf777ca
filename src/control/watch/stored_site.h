// StoredSite: a site folder before an edit, and how the words of a command line relate to its tasks and models. A value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "control/site/folder_edit.h"
#include "control/watch/site.h"
#include "planning/fleet/fleet.h"

namespace tideline::watch {

enum class InputKind : std::uint8_t { kImages, kSound, kReadings };
InputKind input_kind(const fleet::FleetModel& model);

struct StoredSite {
  // With the changes so far. Also makes the site's secrets known to this process.
  static Result<StoredSite> open(const site::FolderEdit& edit);

  // Null if there is none.
  const fleet::FleetTask* task(const std::string& name) const;
  // Gives each source of a command line its NAME=: that of the task that reads it already, or else one that is free. Words that
  // are only the name of a task move to `named_tasks`.
  Result<std::vector<std::string>> name_sources(const std::vector<std::string>& words,
                                                std::vector<std::string>& named_tasks) const;
  // The model that was given by this name before; `file` is where it is now.
  std::optional<std::size_t> model_named(const std::string& name, const std::string& file) const;
  // The model that the command line means: the one that it names, or else that of its tasks, or else the first that takes such
  // sources. Nothing if that is a new one.
  std::optional<std::size_t> model_for(const Site& site) const;

  std::string folder;
  site::Settings settings = {};
  site::Texts secrets = {};
  fleet::Fleet fleet = {};  // with its paused tasks
  std::string text = {};    // of the fleet file
};

// The key in site::Settings::origins for the name that an entry of `models` was given by.
std::string origin_key(const std::string& model_entry);

}  // namespace tideline::watch
