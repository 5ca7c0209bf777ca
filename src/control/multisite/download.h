// VersionDownload: fetches a model version from the site's server into a folder of its own below `models`. It continues where an
// earlier attempt has ended, also after a restart, and verifies every file. Not thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "control/multisite/membership.h"
#include "net/authority/issuer_connection.h"

namespace tideline::multisite {

// The folders of versions, relative to the site's, begin with this.
inline constexpr std::string_view kVersionFolderPrefix = "models/server-";
std::string version_folder(const std::string& id);

class VersionDownload {
 public:
  // Called before each piece, with the bytes that are there and all of them. An error ends the attempt.
  using OnProgress = std::function<Status(Bytes done, Bytes total)>;

  VersionDownload(std::string folder, Order order) : folder_(std::move(folder)), order_(std::move(order)) {}

  const Order& order() const { return order_; }
  Result<Manifest> manifest(const CancelToken& cancel);
  // Files that `held` has too are copied from there. The result's `config` has the text that was sent.
  Result<HeldVersion> fetch(const HeldVersion& held, const OnProgress& on_progress, const CancelToken& cancel);
  Bytes received_bytes() const { return received_; }

 private:
  Result<std::string> piece(const std::string& file, Bytes offset, Bytes bytes, const CancelToken& cancel);
  Status fetch_file(const VersionFile& file, const std::string& path, const std::function<Status(Bytes)>& on_progress,
                    const CancelToken& cancel);

  std::string folder_;
  Order order_;
  std::optional<authority::IssuerConnection> connection_;
  std::optional<Manifest> manifest_;
  Bytes received_ = 0;
};

}  // namespace tideline::multisite
