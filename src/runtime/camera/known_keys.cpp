#include "runtime/camera/known_keys.h"

#include <filesystem>
#include <mutex>
#include <system_error>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/json.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/platform/private_folders.h"

namespace tideline::camera {
namespace {

constexpr std::int64_t kKeyFileVersion = 1;
// Many times what two fingerprints take.
constexpr std::uint64_t kKeyFileBytesMax = 4096;
constexpr std::string_view kKeyFileEnd = ".json";

// A process runs one site, and many of its parts open cameras.
struct KeyFolder {
  std::mutex mutex;
  std::string path;
};

KeyFolder& key_folder() {
  static KeyFolder folder;
  return folder;
}

Result<KnownKey> read_known_key(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, kKeyFileBytesMax));
  return parse_known_key(text, path);
}

}  // namespace

std::string write_known_key(const KnownKey& known) {
  nlohmann::ordered_json json{{"version", kKeyFileVersion}, {"key", known.key.hex()}};
  if (known.offered) json["offered"] = known.offered->hex();
  return json.dump(2) + '\n';
}

Result<KnownKey> parse_known_key(std::string_view text, const std::string& name) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, name));
  JsonMap map(json, name, "");
  const auto fingerprint = [&](std::string_view key) -> Result<Sha256> {
    TIDELINE_TRY(const std::string hex, map.text(key));
    if (const auto hash = parse_sha256(hex)) return *hash;
    return map.error(key, "expected 64 hexadecimal digits");
  };
  TIDELINE_CHECK_OK(map.integer("version", kKeyFileVersion, kKeyFileVersion));
  KnownKey known;
  TIDELINE_TRY(known.key, fingerprint("key"));
  if (map.has("offered")) {
    TIDELINE_TRY(known.offered, fingerprint("offered"));
  }
  TIDELINE_CHECK_OK(map.finish());
  return known;
}

void remember_keys_in(const std::string& folder) {
  std::error_code ignored;
  const std::lock_guard lock(key_folder().mutex);
  key_folder().path = std::filesystem::absolute(folder, ignored).string();
}

std::optional<KeyFile> KeyFile::of(std::string_view address) {
  const std::string scheme = scheme_of(address);
  const std::lock_guard lock(key_folder().mutex);
  if (key_folder().path.empty() || (scheme != "https" && scheme != "rtsps")) return std::nullopt;
  const std::string_view rest = address_parts(address).rest;
  std::string host = lower_case(rest.substr(0, rest.find_first_of("/?#")));
  if (host.ends_with(']') || host.find(':') == std::string::npos) host += scheme == "https" ? ":443" : ":322";
  // Some file systems have no ':' in names.
  host[host.rfind(':')] = '_';
  return KeyFile(fmt::format("{}/{}{}", key_folder().path, percent_encoded(host, ":%\\"), kKeyFileEnd));
}

Result<std::optional<Sha256>> KeyFile::read() {
  if (std::error_code unknown; std::filesystem::exists(path_, unknown) || unknown) {
    const auto stored = read_known_key(path_);
    if (!stored) return with_fix(stored.error(), "restore the file, or delete it to trust the key that the camera has now");
    known_ = *stored;
  }
  return known_ ? std::optional(known_->key) : std::nullopt;
}

void KeyFile::store(const KnownKey& known) {
  if (std::exchange(known_, known) == known) return;
  (void)make_private_folders(std::filesystem::path(path_).parent_path());
  if (const Status written = write_private_file(path_, write_known_key(known)); !written)
    log(LogLevel::kWarning, "a camera's key is remembered only until the next start: " + written.error().message);
}

void KeyFile::trust(const Sha256& key) { store({.key = key}); }

std::string KeyFile::refuse(const Sha256& offered) {
  // The owner may have accepted it meanwhile.
  if (const auto key = read(); key && *key && **key != offered) store({.key = **key, .offered = offered});
  return fmt::format(
      "its TLS key has changed, so it gets no password. If you have reset or replaced the camera, run: tideline watch --site {} "
      "--accept-key {}",
      suggested_word(std::filesystem::path(path_).parent_path().parent_path().string()), offered.hex());
}

Result<std::vector<std::string>> accept_key(const std::string& folder, std::string_view fingerprint) {
  const auto key = parse_sha256(lower_case(fingerprint));
  if (!key)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("expected a key's fingerprint of 64 hexadecimal digits, found '{}'", printable(fingerprint))};
  std::vector<std::string> cameras;
  const auto names = list_files(folder);
  for (const std::string& name : names ? *names : std::vector<std::string>()) {
    const std::string path = fmt::format("{}/{}", folder, name);
    const auto known = read_known_key(path);
    const std::size_t port = name.rfind('_');
    if (!name.ends_with(kKeyFileEnd) || port == std::string::npos || !known || (known->offered != *key && known->key != *key))
      continue;
    TIDELINE_CHECK_OK(write_private_file(path, write_known_key({.key = *key})));
    cameras.push_back(name.substr(0, name.size() - kKeyFileEnd.size()).replace(port, 1, ":"));
  }
  if (cameras.empty())
    return Error{ErrorCode::kNotFound, "no camera of this site offers that key; `tideline fleet status` shows the refused keys"};
  return cameras;
}

}  // namespace tideline::camera
