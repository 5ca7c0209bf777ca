#include "control/multisite/download.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "control/multisite/versions.h"
#include "control/site/folder.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/disk_room.h"
#include "core/platform/files.h"
#include "core/platform/private_copy.h"
#include "core/platform/private_folders.h"

namespace tideline::multisite {
namespace {

// A piece takes about so long, so that a slow link neither times out nor loses much at a break.
constexpr std::chrono::seconds kPieceTime{1};
constexpr Bytes kPieceBytesMin = 16'384;

Error cannot_store(const std::string& path) {
  return {ErrorCode::kOverloaded, fmt::format("cannot write {}; is the disk full?", printable(path, 200))};
}

}  // namespace

std::string version_folder(const std::string& id) { return fmt::format("{}{}", kVersionFolderPrefix, id.substr(0, 12)); }

Result<std::string> VersionDownload::piece(const std::string& file, Bytes offset, Bytes bytes, const CancelToken& cancel) {
  const std::string trust_folder = site::path_in(folder_, site::kUplinkTrust);
  if (!connection_) {
    TIDELINE_TRY(auto credentials, trust::Credentials::open(trust_folder));
    connection_.emplace(std::move(credentials));
  }
  TIDELINE_TRY(const std::optional<Address> issuer, authority::read_issuer(trust_folder));
  if (!issuer) return Error{ErrorCode::kNotFound, "the site has lost its server's address: repeat --join"};
  TIDELINE_TRY(std::string received, connection_->download(*issuer, {order_.id, file, offset, bytes}, cancel));
  received_ += received.size();
  return received;
}

Result<Manifest> VersionDownload::manifest(const CancelToken& cancel) {
  if (manifest_) return *manifest_;
  TIDELINE_TRY(const std::string text, piece("", 0, kManifestBytesMax, cancel));
  if (sha256(text).hex() != order_.id) return Error{ErrorCode::kCorrupt, "the server's copy of the version is damaged"};
  TIDELINE_TRY(manifest_, decode_manifest(text));
  return *manifest_;
}

Status VersionDownload::fetch_file(const VersionFile& file, const std::string& path,
                                   const std::function<Status(Bytes)>& on_progress, const CancelToken& cancel) {
  const std::string part = path + ".part";
  std::error_code error;
  Bytes have = std::filesystem::exists(part, error) ? std::filesystem::file_size(part, error) : 0;
  const bool is_resumed = have > 0;
  std::ofstream out(part, std::ios::binary | std::ios::app);
  // The spools need the disk's reserve.
  if (const DiskRoom room = disk_room(part); have < file.bytes && room.free < room.reserve + file.bytes - have)
    return cannot_store(part);
  for (Bytes size = kPieceBytesMin; have < file.bytes;) {
    TIDELINE_CHECK_OK(on_progress(have));
    const SteadyTime begin = std::chrono::steady_clock::now();
    TIDELINE_TRY(const std::string bytes, piece(file.name, have, std::min(size, file.bytes - have), cancel));
    if (!out.write(bytes.data(), static_cast<std::streamsize>(bytes.size())).flush()) return cannot_store(part);
    have += bytes.size();
    size = std::clamp<Bytes>(std::chrono::steady_clock::now() - begin < kPieceTime ? 2 * size : size / 2, kPieceBytesMin,
                             authority::kDownloadBytesMax);
  }
  out.close();
  const bool is_whole = file_sha256(part) == file.sha256;
  // The copy is synced, unlike the pieces.
  if (is_whole && !copy_private_file(part, path)) return cannot_store(path);
  std::filesystem::remove(part, error);
  if (is_whole) return {};
  // A loss of power may have damaged the earlier pieces.
  if (is_resumed) return fetch_file(file, path, on_progress, cancel);
  return Error{ErrorCode::kCorrupt, fmt::format("the server's copy of {} is damaged", printable(file.name))};
}

Result<HeldVersion> VersionDownload::fetch(const HeldVersion& held, const OnProgress& on_progress, const CancelToken& cancel) {
  TIDELINE_TRY(const Manifest listed, manifest(cancel));
  const std::string own = version_folder(order_.id);
  Bytes done = 0, total = 0;
  for (const VersionFile& file : listed.files) total += file.bytes;
  for (const VersionFile& file : listed.files) {
    const std::string path = site::path_in(folder_, own + "/" + file.name);
    if (make_private_folders(std::filesystem::path(path).parent_path())) return cannot_store(path);
    const std::string known =
        site::path_in(folder_, file.name == listed.model ? held.file : version_folder(held.id) + "/" + file.name);
    if (file_sha256(path) != file.sha256 && (file_sha256(known) != file.sha256 || !copy_private_file(known, path)))
      TIDELINE_CHECK_OK(fetch_file(
          file, path, [&](Bytes have) { return on_progress(done + have, total); }, cancel));
    done += file.bytes;
  }
  HeldVersion version{order_.id, order_.name, own + "/" + listed.model, own + "/" + listed.config};
  TIDELINE_TRY(version.sent_config, read_file(site::path_in(folder_, version.config), limits::kYamlFileBytesMax));
  return version;
}

}  // namespace tideline::multisite
