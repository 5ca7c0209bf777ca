// The TLS keys of a site's cameras: a file for each host and port (docs/internals/stored-formats.md). A key
// is named by the SHA-256 of its SubjectPublicKeyInfo, so a renewed certificate with the same key is no change. Thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline::camera {

struct KnownKey {
  Sha256 key;
  std::optional<Sha256> offered = {};  // another key that was refused, and that the owner may accept
  bool operator==(const KnownKey&) const = default;
};

std::string write_known_key(const KnownKey& known);
// `name` is for errors.
Result<KnownKey> parse_known_key(std::string_view text, const std::string& name);

// Cameras that this process opens from now on are checked against the keys in this folder of a site.
void remember_keys_in(const std::string& folder);

// The key of one camera. Not thread-safe.
class KeyFile {
 public:
  // Nothing unless keys are remembered, and the expanded `address` is https or rtsps.
  static std::optional<KeyFile> of(std::string_view address);

  // Nothing before the first contact. An error if the file is there and cannot be read.
  Result<std::optional<Sha256>> read();
  // The camera has passed the check with this key. If the file cannot be written, the key lasts as long as this object.
  void trust(const Sha256& key);
  // Stores a key that has failed the check. Returns the reason, with the command that accepts it.
  std::string refuse(const Sha256& offered);

 private:
  explicit KeyFile(std::string path) : path_(std::move(path)) {}
  void store(const KnownKey& known);

  std::string path_;
  std::optional<KnownKey> known_;
};

// Trusts a refused key. Returns the cameras that have offered it, as HOST:PORT. kInvalidArgument; kNotFound if none has.
Result<std::vector<std::string>> accept_key(const std::string& folder, std::string_view fingerprint);

}  // namespace tideline::camera
