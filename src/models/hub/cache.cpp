#include "models/hub/cache.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <span>
#include <vector>

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/evp.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::hub {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kReadBytes = 1 << 18;

// Hashes content in the way that File::hash was made.
class ContentCheck {
 public:
  explicit ContentCheck(std::string hash, std::uint64_t size) : hash_(std::move(hash)) {
    const bool is_blob = is_hex(hash_, 40);
    is_usable_ = context_ && EVP_DigestInit_ex(context_.get(), is_blob ? EVP_sha1() : EVP_sha256(), nullptr) == 1;
    if (is_blob) update(fmt::format("blob {}", size) + '\0');
  }

  void update(std::string_view bytes) {
    is_usable_ = is_usable_ && EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1;
  }

  // Call once.
  bool matches() {
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned length = 0;
    return is_usable_ && EVP_DigestFinal_ex(context_.get(), digest.data(), &length) == 1 &&
           fmt::format("{:02x}", fmt::join(std::span(digest).first(length), "")) == hash_;
  }

 private:
  const std::string hash_;
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  bool is_usable_ = false;
};

// Of errno.
Error write_error(const std::string& folder) {
  const int number = errno;
  return {number == ENOSPC || number == EDQUOT ? ErrorCode::kOverloaded : ErrorCode::kInvalidArgument,
          fmt::format("cannot write to the cache in {}: {}", printable(folder, 400), std::strerror(number))};
}

bool write_whole(int descriptor, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(descriptor, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return false;
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return true;
}

// From the descriptor's position to the end of its file.
bool read_into(ContentCheck& check, int descriptor) {
  std::vector<char> buffer(kReadBytes);
  while (true) {
    const ssize_t count = ::read(descriptor, buffer.data(), buffer.size());
    if (count == 0) return true;
    if (count < 0 && errno != EINTR) return false;
    if (count > 0) check.update({buffer.data(), static_cast<std::size_t>(count)});
  }
}

std::uint64_t size_of(int descriptor) {
  struct stat status {};
  return ::fstat(descriptor, &status) == 0 ? static_cast<std::uint64_t>(status.st_size) : 0;
}

// Invalid if another download has it.
Descriptor open_partial(const std::string& path) {
  Descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0644));
  struct stat opened {
  }, named{};
  // The previous owner may have renamed it before it released the lock.
  const bool is_ours = file && ::flock(file.get(), LOCK_EX | LOCK_NB) == 0 && ::fstat(file.get(), &opened) == 0 &&
                       ::stat(path.c_str(), &named) == 0 && opened.st_ino == named.st_ino;
  return is_ours ? std::move(file) : Descriptor();
}

}  // namespace

Result<Cache> Cache::of(const Reference& reference) {
  const std::string base = user_cache_folder();
  if (base.empty())
    return Error{ErrorCode::kInvalidArgument, "there is no folder for the cache: set XDG_CACHE_HOME or HOME to an absolute path"};
  return Cache(fmt::format("{}/tideline/hub/{}", base, reference.repository()));
}

std::string Cache::record_path(const Reference& reference) const {
  return fmt::format("{}/{}.json", folder_, sha256(reference.revision + '\n' + reference.file).hex().substr(0, 32));
}

std::string Cache::path_of(const std::string& commit, const File& file) const {
  return fmt::format("{}/{}/{}", folder_, commit, file.path);
}

std::optional<Snapshot> Cache::find(const Reference& reference) const {
  const auto text = read_file(record_path(reference), kJsonBytesMax);
  if (!text) return std::nullopt;
  const auto snapshot = parse_snapshot(*text);
  if (!snapshot || !std::ranges::all_of(snapshot->files, [&](const File& file) { return has(snapshot->commit, file); }))
    return std::nullopt;
  return *snapshot;
}

Status Cache::record(const Reference& reference, const Snapshot& snapshot) const {
  return write_file_atomic(record_path(reference), write_snapshot(snapshot));
}

bool Cache::has(const std::string& commit, const File& file) const {
  const std::string path = path_of(commit, file);
  std::error_code error;
  if (fs::file_size(path, error) != file.size || error) return false;
  const Descriptor stored(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  ContentCheck check(file.hash, file.size);
  return read_into(check, stored.get()) && check.matches();
}

Status Cache::complete(int output, const File& file, const Producer& produce) const {
  std::uint64_t size = size_of(output);
  std::error_code unknown;
  if (const fs::space_info space = fs::space(folder_, unknown); !unknown && space.available + size < file.size)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("it has {}, and the cache in {} has room for {}: free some space or set XDG_CACHE_HOME",
                             format_bytes(file.size), printable(folder_, 400), format_bytes(space.available + size))};
  ContentCheck check(file.hash, file.size);
  if (::lseek(output, 0, SEEK_SET) != 0 || !read_into(check, output)) return write_error(folder_);
  const Client::Receiver append = [&](std::string_view bytes) -> Status {
    if (bytes.size() > file.size - size)
      return Error{ErrorCode::kCorrupt, fmt::format("the download has more than the {} bytes that the hub lists", file.size)};
    size += bytes.size();
    check.update(bytes);
    if (!write_whole(output, bytes)) return write_error(folder_);
    return {};
  };
  if (size < file.size) TIDELINE_CHECK_OK(produce(size, append));
  if (size != file.size)
    return Error{ErrorCode::kCorrupt, fmt::format("the download has {} bytes, and the hub lists {}", size, file.size)};
  if (!check.matches()) return Error{ErrorCode::kCorrupt, "the download does not have the hash that the hub lists"};
  return {};
}

Status Cache::store(const std::string& commit, const File& file, const Producer& produce) const {
  if (const Status made = make_folders(folder_); !made)
    return with_context(made.error(), "cannot create the cache (XDG_CACHE_HOME selects its folder)");
  TIDELINE_TRY(const TempFolder own, TempFolder::make("partial", folder_));
  std::string temporary = fmt::format("{}/{}.partial", folder_, file.hash);
  Descriptor output = open_partial(temporary);
  if (!output) {
    temporary = own.path() + "/content";
    output = Descriptor(::open(temporary.c_str(), O_RDWR | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0644));
  }
  if (!output) return write_error(folder_);
  const bool is_resumed = size_of(output.get()) > 0;
  Status done = complete(output.get(), file, produce);
  // The part that was kept may be what is damaged.
  if (!done && done.error().code == ErrorCode::kCorrupt && is_resumed && ::ftruncate(output.get(), 0) == 0)
    done = complete(output.get(), file, produce);
  if (!done) {
    const ErrorCode code = done.error().code;
    if (code == ErrorCode::kCorrupt || code == ErrorCode::kOverloaded || size_of(output.get()) == 0) ::unlink(temporary.c_str());
    return done;
  }
  const std::string path = path_of(commit, file), parent = fs::path(path).parent_path().string();
  TIDELINE_CHECK_OK(make_folders(parent));
  if (::fsync(output.get()) != 0 || ::rename(temporary.c_str(), path.c_str()) != 0) return write_error(folder_);
  return sync_folder(parent);
}

}  // namespace tideline::hub
