#include "control/api/profile_cache.h"

#include <sys/mman.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <mutex>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/frozen_costs.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "planning/choose/image_cost.h"
#include "planning/choose/inherited_profile.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/profile_file.h"

namespace tideline {
namespace {

constexpr std::string_view kProfileSuffix = ".profile.json";
constexpr std::string_view kInheritedSuffix = ".inherited.profile.json";
constexpr std::size_t kChainDigits = 16;
constexpr std::size_t kMachineDigits = 8;
// For one model and node; there is one for each size of image.
constexpr std::size_t kCachedProfilesMax = 16;

std::string image_size_of(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  // Resampling takes time by the size of the clip, and a text model by the length of the text.
  if ((chain.signal && chain.signal->is_sound()) || takes_any_size(loaded.model.graph(), chain))
    return fmt::format(".{}", chain.cuts[0].bytes);
  const auto image = picture_tensor(chain);
  if (!image) return "";
  const std::vector<std::int64_t>& shape = chain.cuts[1].tensors[*image].shape;
  // A batch has only the bytes of all its pixels.
  return shape.size() == 1 ? fmt::format(".{}", shape[0]) : fmt::format(".{}x{}", shape[1], shape[0]);
}

// Profiles that could not be written, by the file that they would be. It belongs to the process, as the descriptors in its paths
// do. A reload finds them here, and so neither measures nor adds them again. Thread-safe.
class UnsavedProfiles {
 public:
  Status add(const std::string& file, std::string_view text) {
    Descriptor memory(::memfd_create("profile", MFD_CLOEXEC));
    if (!memory) return Error{ErrorCode::kOverloaded, "out of memory or file descriptors"};
    TIDELINE_CHECK_OK(write_file_atomic(path_of(memory), text));
    const std::lock_guard lock(mutex_);
    // An earlier version may still have readers.
    versions_[file].push_back(std::move(memory));
    return {};
  }
  bool has(const std::string& file) const { return readable(file) != file; }
  std::string readable(const std::string& file) const {
    const std::lock_guard lock(mutex_);
    const auto found = versions_.find(file);
    return found == versions_.end() ? file : path_of(found->second.back());
  }
  std::vector<std::string> files() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> all;
    for (const auto& [file, versions] : versions_) all.push_back(file);
    return all;
  }

 private:
  static std::string path_of(const Descriptor& memory) { return fmt::format("/proc/self/fd/{}", memory.get()); }

  mutable std::mutex mutex_;
  std::map<std::string, std::vector<Descriptor>> versions_;
};

UnsavedProfiles& unsaved_profiles() {
  static UnsavedProfiles profiles;
  return profiles;
}

}  // namespace

bool is_inherited_profile(const std::string& file) {
  return file.ends_with(kInheritedSuffix) || std::ranges::any_of(unsaved_profiles().files(), [&](const std::string& name) {
           return name.ends_with(kInheritedSuffix) && unsaved_profiles().readable(name) == file;
         });
}

ProfileCache::ProfileCache(std::string folder, const LoadedModel& loaded, const std::string& node,
                           std::vector<std::string> codecs)
    : folder_(std::move(folder)),
      loaded_(loaded),
      is_remote_(!node.empty()),
      prefix_(fmt::format("{}/{}-{}{}", folder_, loaded.chain.sha256.hex().substr(0, kChainDigits), node, is_remote_ ? "-" : "")),
      image_size_(image_size_of(loaded)),
      codecs_(std::move(codecs)) {}

std::string ProfileCache::machine_of(const std::string& file) const { return file.substr(prefix_.size(), kMachineDigits); }

std::string ProfileCache::file_of(const std::string& machine, bool is_short) const {
  return fmt::format("{}{}{}{}{}", prefix_, machine, image_size_, is_short ? ".short" : "", kProfileSuffix);
}

std::string ProfileCache::inherited_file_of(const std::string& machine) const {
  return fmt::format("{}{}{}{}", prefix_, machine, image_size_, kInheritedSuffix);
}

std::string ProfileCache::own_name(std::string file) const {
  const std::size_t length = folder_.size() + 1 + kChainDigits;
  if (file.starts_with(folder_ + "/")) file.replace(0, length, prefix_, 0, length);
  return file;
}

std::vector<std::string> ProfileCache::files_of(const std::string& machine, Chains chains) const {
  std::vector<std::string> candidates = unsaved_profiles().files();
  if (const auto names = list_files(folder_))
    for (const std::string& name : *names) candidates.push_back(folder_ + "/" + name);
  std::vector<std::pair<std::filesystem::file_time_type, std::string>> found;
  for (std::string& file : candidates) {
    // With another dash it belongs to a node whose name starts with this one's.
    if (!(chains == Chains::kAll ? own_name(file) : file).starts_with(prefix_ + machine) || !file.ends_with(kProfileSuffix) ||
        file.find_first_of("-.", prefix_.size()) != prefix_.size() + kMachineDigits ||
        file.find('-', prefix_.size()) != std::string::npos)
      continue;
    std::error_code unknown;
    const auto time = std::filesystem::last_write_time(unsaved_profiles().readable(file), unknown);
    if (!unknown) found.emplace_back(time, std::move(file));
  }
  std::sort(found.begin(), found.end(), std::greater());
  std::vector<std::string> files;
  files.reserve(found.size());
  for (auto& [time, file] : found) files.push_back(std::move(file));
  return files;
}

bool ProfileCache::is_of_model(const Profile& profile) const {
  const auto has_exit = [&](const LoadedExit& exit) {
    return std::ranges::any_of(profile.exits, [&](const ExitProfile& known) { return known.chain_sha256 == exit.chain.sha256; });
  };
  return profile.chain_sha256 == loaded_.chain.sha256 && profile.cuts.size() == loaded_.chain.cuts.size() &&
         std::ranges::all_of(loaded_.exits, has_exit);
}

std::optional<Profile> ProfileCache::read(const std::string& file) const {
  const auto text = read_file(unsaved_profiles().readable(file), limits::kConfigFileBytesMax);
  if (!text) return std::nullopt;
  auto profile = parse_profile(*text, file);
  if (!profile || !is_of_model(*profile) || !has_codecs(*profile, file.ends_with(kInheritedSuffix))) return std::nullopt;
  return std::move(*profile);
}

bool ProfileCache::has_codecs(const Profile& profile, bool is_inherited) const {
  return std::ranges::all_of(codecs_, [&](const std::string& codec) {
    return codec == "raw" || (!is_inherited && codec_profile(profile, codec) != nullptr);
  });
}

bool ProfileCache::is_for_sample(const std::string& file, const Profile& profile) const {
  // Times of synthetic inputs serve until there are real ones.
  const auto is_still_synthetic = [&](const std::string& input) {
    return std::ranges::find(loaded_.made_up_inputs, input) != loaded_.made_up_inputs.end();
  };
  if (!std::ranges::all_of(profile.made_up_inputs, is_still_synthetic)) return false;
  if (file == file_of(machine_of(file), profile.is_short) || file == inherited_file_of(machine_of(file))) return true;
  // Some stored profiles have no size in their name.
  return file == prefix_ + machine_of(file) + std::string(kProfileSuffix) && profile.cuts[1].bytes == loaded_.chain.cuts[1].bytes;
}

std::optional<ProfileCache::Entry> ProfileCache::find(const std::string& machine) const {
  std::optional<Entry> found;
  for (const std::string& file : files_of(machine)) {
    const std::optional<Profile> profile = read(file);
    if (!profile || !is_for_sample(file, *profile)) continue;
    if (!profile->is_short) return Entry{.file = unsaved_profiles().readable(file)};
    if (!found) found = Entry{.file = unsaved_profiles().readable(file), .is_short = true};
  }
  return found;
}

std::optional<ProfileCache::Inherited> ProfileCache::inherit(const std::string& machine) const {
  const Chain& chain = loaded_.chain;
  // A variant exists for a speed of its own, and the size of an entropy-coded cut depends on the weights.
  if (!loaded_.variant.empty() || has_entropy_coded_cut(chain)) return std::nullopt;
  for (const std::string& file : files_of(machine, Chains::kAll)) {
    if (file.starts_with(prefix_)) continue;
    Result<Profile> profile = read_profile_file(unsaved_profiles().readable(file));
    if (!profile || profile->is_short) continue;
    std::optional<Profile> bare = without_steps(*profile, chain);
    if (bare) *profile = std::move(*bare);
    if (!has_same_structure(*profile, chain)) continue;
    // The structure covers the sizes of tensors, but not those of an image or a clip.
    if (!is_for_sample(chain.input_cut() == 0 ? file_of(machine_of(file), false) : own_name(file), *profile)) continue;
    const bool has_other_weights = profile->model_sha256 != chain.model_sha256 || (!bare && file.ends_with(kInheritedSuffix));
    inherit_profile(loaded_, *profile);
    profile->model_name = chain.model_name;
    const bool lacks_codec_errors = has_other_weights || bare.has_value();
    if (is_of_model(*profile) && has_codecs(*profile, lacks_codec_errors))
      return Inherited{machine_of(file), std::move(*profile), has_other_weights, lacks_codec_errors};
  }
  return std::nullopt;
}

std::optional<ProfileCache::Entry> ProfileCache::derive(const std::string& machine) const {
  for (const std::string& file : has_image_steps(loaded_.chain) ? files_of(machine) : std::vector<std::string>()) {
    std::optional<Profile> other = read(file);
    if (!other || other->is_short) continue;
    const auto profiled = profiled_image_cost(loaded_, *other);
    const auto wanted = image_cost(loaded_, loaded_.sample[*picture_tensor(loaded_.chain)].data.span());
    if (!profiled || !wanted) continue;
    Profile profile = with_image(std::move(*other), *profiled, *wanted);
    profile.is_short = true;
    if (auto stored = store(machine_of(file), profile)) return std::move(*stored);
  }
  std::optional<Inherited> inherited = inherit(machine);
  if (!inherited) return std::nullopt;
  inherited->profile.is_short = inherited->lacks_codec_errors;
  Result<Entry> stored = store(inherited->machine, inherited->profile);
  return stored ? std::optional(std::move(*stored)) : std::nullopt;
}

Result<ProfileCache::Entry> ProfileCache::confirm(const Inherited& inherited) const {
  if (!inherited.lacks_codec_errors) return store(inherited.machine, inherited.profile);
  return write(inherited.machine, {.file = inherited_file_of(inherited.machine)}, inherited.profile, false);
}

Result<ProfileCache::Entry> ProfileCache::store(const std::string& machine, const Profile& profile, bool must_persist) const {
  return write(machine, {.file = file_of(machine, profile.is_short), .is_short = profile.is_short}, profile, must_persist);
}

Result<ProfileCache::Entry> ProfileCache::write(const std::string& machine, Entry entry, const Profile& profile,
                                                bool must_persist) const {
  Profile marked = profile;
  // It may be a measured profile that was scaled by frozen costs.
  marked.host = host_of_costs(profile.host);
  // A node cannot know that the image which it was sent is synthetic.
  marked.made_up_inputs = loaded_.made_up_inputs;
  const std::string text = write_profile(marked);
  Status written = make_folders(folder_);
  if (written) written = write_file_atomic(entry.file, text);
  if (!written && must_persist) return written.error();
  if (!written || unsaved_profiles().has(entry.file)) TIDELINE_CHECK_OK(unsaved_profiles().add(entry.file, text));
  if (!written) {
    log(LogLevel::kWarning, fmt::format("{}; the profile is kept in memory only", written.error().message));
    entry.file = unsaved_profiles().readable(entry.file);
    return entry;
  }
  std::size_t kept = 1;
  for (const std::string& file : files_of("")) {
    if (file == entry.file) continue;
    // A node is one machine at a time, but this machine has a profile for each number of threads.
    const bool is_superseded = file == file_of(machine, true) || (is_remote_ && machine_of(file) != machine);
    std::error_code ignored;
    if (is_superseded || ++kept > kCachedProfilesMax) std::filesystem::remove(file, ignored);
  }
  return entry;
}

}  // namespace tideline
