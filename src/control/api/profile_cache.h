// The cached profiles of one model on one node, in the folder beside a cluster file:
//
//   CHAIN-NODE-MACHINE[.WIDTHxHEIGHT][.short|.inherited].profile.json
//
// The name has everything that the times depend on. An inherited profile has the times of another chain, and does not know
// the errors of codecs. Not thread-safe; several processes may share the folder.
// A profile that cannot be written there stays in this process's memory, under a path that reads like any file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "planning/profile/profile.h"

namespace tideline {

// Of a ProfileCache::Entry::file.
bool is_inherited_profile(const std::string& file);

class ProfileCache {
 public:
  struct Entry {
    std::string file;
    bool is_short = false;
  };

  // `node`: empty for this machine. `codecs`: that a profile must have. `loaded` must outlive the cache.
  ProfileCache(std::string folder, const LoadedModel& loaded, const std::string& node, std::vector<std::string> codecs);

  // The profile for the model's sample, a full one if there is one. `machine`: eight hexadecimal digits; empty: any.
  std::optional<Entry> find(const std::string& machine) const;
  // The newest full profile of another chain with the same structure, or of this model with steps, as this model's.
  struct Inherited {
    std::string machine;
    Profile profile;
    bool has_other_weights = false;
    bool lacks_codec_errors = false;
  };
  std::optional<Inherited> inherit(const std::string& machine) const;
  // Stores it as a full profile.
  Result<Entry> confirm(const Inherited& inherited) const;
  // Scales a full profile of another image to the model's sample, or else inherits one. The result is stored, as a short
  // profile unless it is of the same weights and sizes.
  std::optional<Entry> derive(const std::string& machine) const;
  // Also removes what the profile supersedes. With `must_persist`, a folder that cannot be written is an error.
  Result<Entry> store(const std::string& machine, const Profile& profile, bool must_persist = false) const;
  // Whether the profile is of this model and has its exits.
  bool is_of_model(const Profile& profile) const;

 private:
  enum class Chains : std::uint8_t { kOwn, kAll };

  // The newest first.
  std::vector<std::string> files_of(const std::string& machine, Chains chains = Chains::kOwn) const;
  std::string machine_of(const std::string& file) const;
  std::string file_of(const std::string& machine, bool is_short) const;
  std::string inherited_file_of(const std::string& machine) const;
  Result<Entry> write(const std::string& machine, Entry entry, const Profile& profile, bool must_persist) const;
  // Nothing unless it is of this model and has the codecs.
  std::optional<Profile> read(const std::string& file) const;
  bool has_codecs(const Profile& profile, bool is_inherited) const;
  // The name that the file would have for this chain.
  std::string own_name(std::string file) const;
  bool is_for_sample(const std::string& file, const Profile& profile) const;

  const std::string folder_;
  const LoadedModel& loaded_;
  const bool is_remote_;
  const std::string prefix_;
  const std::string image_size_;  // ".1920x1080"; empty: the model takes no image
  const std::vector<std::string> codecs_;
};

}  // namespace tideline
