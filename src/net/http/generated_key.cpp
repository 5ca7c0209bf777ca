#include "net/http/generated_key.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/folder.h"
#include "net/authority/https_certificate.h"
#include "net/authority/signing.h"
#include "net/http/authenticator.h"

namespace tideline::http {
namespace {

constexpr std::size_t kGeneratedKeyBytes = 16;
constexpr std::uint64_t kKeyFileBytesMax = std::uint64_t{1} << 20U;

Status write_header_file(const std::string& key_file, const std::string& header_file) {
  TIDELINE_TRY(const std::string keys, read_file(key_file, kKeyFileBytesMax));
  const std::string header = fmt::format("Authorization: Bearer {}\n", parse_key_file(keys, key_file).first);
  const auto stored = read_file(header_file, kKeyFileBytesMax);
  return stored && *stored == header ? Status() : write_private_file(header_file, header);
}

}  // namespace

std::string GeneratedKey::key_file() const { return fmt::format("{}/{}/{}.key", *trust_folder_, authority::kHttpFolder, name_); }

std::string GeneratedKey::header_file() const {
  return fmt::format("{}/{}/{}.header", *trust_folder_, authority::kHttpFolder, name_);
}

std::shared_ptr<Authenticator> GeneratedKey::opened() {
  const std::lock_guard lock(mutex_);
  return authenticator_;
}

Status GeneratedKey::create() {
  const std::lock_guard lock(mutex_);
  if (authenticator_) return {};
  const auto open = [&]() -> Status {
    if (!trust_folder_) return trust_folder_.error();
    TIDELINE_TRY(const std::string folder, authority::make_http_folder(*trust_folder_));
    TIDELINE_TRY(const auto writing, authority::FolderLock::take(folder));
    if (!authority::has_file(folder, name_ + ".key")) {
      TIDELINE_TRY(const std::string key, authority::random_hex(kGeneratedKeyBytes));
      TIDELINE_CHECK_OK(write_private_file(key_file(), key + "\n"));
    }
    TIDELINE_TRY(auto authenticator, Authenticator::open(key_file(), ""));
    TIDELINE_CHECK_OK(write_header_file(key_file(), header_file()));
    authenticator_ = std::move(authenticator);
    return {};
  };
  const Status status = open();
  return status ? status : with_context(status.error(), fmt::format("the {} key", name_));
}

bool GeneratedKey::accepts(const Credential& credential) {
  if (!opened()) {
    if (const Status created = create(); !created) {
      failures_.log(LogLevel::kWarning, created.error().message);
      return false;
    }
    log(LogLevel::kInfo, fmt::format("a client needs the key in {}", printable(key_file(), 400)));
  }
  return opened()->has_valid_key(credential);
}

}  // namespace tideline::http
