#include "runtime/pipeline/log_file.h"

#include <array>
#include <cerrno>
#include <charconv>
#include <cstdint>
#include <filesystem>
#include <system_error>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_folders.h"
#include "net/wire/messages.h"

namespace tideline {
namespace {

constexpr std::string_view kLogMagic = "tideline input spool ";
// Versions 1 and 2 were SQLite files.
constexpr int kLogVersion = 3;
// The entry's length, the checksum of that length, and the checksum of the entry: 32 bits each, little-endian.
constexpr std::size_t kWordBytes = 4, kEntryHeadBytes = 3 * kWordBytes;
// Five times the largest queue and the partial windows of most sensors.
constexpr std::uint64_t kLogFileBytesMax = std::uint64_t{2} << 30;

std::uint32_t checksum_of(std::string_view bytes) { return wire::crc32c(std::as_bytes(std::span(bytes))); }

std::string word_bytes(std::uint32_t word) {
  std::string bytes;
  for (std::size_t i = 0; i < kWordBytes; ++i) bytes += static_cast<char>(word >> (8 * i));
  return bytes;
}

std::uint32_t word_at(std::string_view bytes, std::size_t index) {
  std::uint32_t word = 0;
  for (std::size_t i = 0; i < kWordBytes; ++i)
    word |= std::uint32_t{static_cast<unsigned char>(bytes[index * kWordBytes + i])} << (8 * i);
  return word;
}

std::string with_head(std::string_view entry) {
  const std::string length = word_bytes(static_cast<std::uint32_t>(entry.size()));
  return (length + word_bytes(checksum_of(length)) + word_bytes(checksum_of(entry))).append(entry);
}

}  // namespace

Result<LogContent> parse_log_file(std::string_view bytes) {
  const std::size_t line_end = bytes.find('\n');
  int version = 0;
  if (bytes.starts_with(kLogMagic) && line_end != std::string_view::npos)
    std::from_chars(bytes.data() + kLogMagic.size(), bytes.data() + line_end, version);
  if (version > kLogVersion)
    return Error{ErrorCode::kUnsupported, fmt::format("it has version {}, which a later release of Tideline wrote", version)};
  if (version != kLogVersion) return LogContent{.is_damaged = true};
  bytes.remove_prefix(line_end + 1);
  LogContent content;
  while (bytes.size() >= kEntryHeadBytes) {
    const bool has_length = checksum_of(bytes.substr(0, kWordBytes)) == word_at(bytes, 1);
    const std::size_t length = has_length ? word_at(bytes, 0) : 0;
    if (length > bytes.size() - kEntryHeadBytes) break;
    const std::string_view entry = bytes.substr(kEntryHeadBytes, length);
    if (!has_length || checksum_of(entry) != word_at(bytes, 2)) {
      // After a power cut, a file may end with zeros in place of its last blocks.
      content.is_damaged = bytes.find_first_not_of('\0', kEntryHeadBytes + length - 1) != std::string_view::npos;
      break;
    }
    content.entries += entry;
    bytes.remove_prefix(kEntryHeadBytes + length);
  }
  content.is_behind = !bytes.empty();
  // The first entry was synced.
  content.is_damaged = content.is_damaged || content.entries.empty();
  return content;
}

Error LogFile::system_error(std::string_view action) {
  const int number = errno;
  is_disk_full_ = number == ENOSPC || number == EDQUOT || number == EFBIG;
  return {ErrorCode::kNotFound, fmt::format("cannot {} the input spool {}: {}", action, printable(path_, 400),
                                            std::generic_category().message(number))};
}

// Unlike flock(), this lock does not pass to a child process.
Status LogFile::lock(const Descriptor& file) {
  struct flock whole = {};
  whole.l_type = F_WRLCK;
  if (::fcntl(file.get(), F_SETLK, &whole) == 0) return {};
  if (errno != EACCES && errno != EAGAIN) return system_error("lock");
  return Error{ErrorCode::kOverloaded, fmt::format("another process uses the input spool {}", printable(path_, 400))};
}

Status LogFile::write(const Descriptor& file, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(file.get(), bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return system_error("write");
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return {};
}

Result<LogContent> LogFile::read() {
  file_.reset();
  Descriptor file(::open(path_.c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK));
  if (!file && (errno == ENOENT || errno == ENOTDIR)) return LogContent();
  if (!file) return system_error("open");
  TIDELINE_CHECK_OK(lock(file));
  // Through this descriptor, since closing another one would release the lock.
  std::string bytes;
  std::array<char, 1 << 16> block{};
  while (bytes.size() < kLogFileBytesMax) {
    const ssize_t count = ::read(file.get(), block.data(), block.size());
    if (count == 0) break;
    if (count < 0 && errno != EINTR) return system_error("read");
    if (count > 0) bytes.append(block.data(), static_cast<std::size_t>(count));
  }
  auto content = parse_log_file(bytes);
  if (!content)
    return Error{content.error().code,
                 fmt::format("cannot open the input spool {}: {}", printable(path_, 400), content.error().message)};
  file_ = std::move(file);
  whole_bytes_ = content->is_behind ? 0 : bytes.size();
  return content;
}

Status LogFile::replace(std::string_view entry) {
  is_disk_full_ = false;
  const std::string folder = std::filesystem::path(path_).parent_path(), next = path_ + ".new";
  if (const std::error_code failure = make_private_folders(folder)) {
    errno = failure.value();
    return system_error("create the folder of");
  }
  Descriptor file(::open(next.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (!file) return system_error("create");
  TIDELINE_CHECK_OK(lock(file));
  Status done = ::ftruncate(file.get(), 0) == 0 ? Status() : system_error("write");
  const std::string bytes = fmt::format("{}{} {}\n", kLogMagic, kLogVersion, printable(name_, 400)) + with_head(entry);
  if (done) done = write(file, bytes);
  if (done && (::fdatasync(file.get()) != 0 || ::rename(next.c_str(), path_.c_str()) != 0)) done = system_error("write");
  if (!done) {
    ::unlink(next.c_str());
    return done;
  }
  file_ = std::move(file);
  whole_bytes_ = bytes.size();
  // Without it, a power cut only brings back the previous file.
  (void)sync_folder(folder);
  return {};
}

Status LogFile::append(std::string_view entry) {
  is_disk_full_ = false;
  TIDELINE_CHECK_OK(write(file_, with_head(entry)));
  whole_bytes_ += kEntryHeadBytes + entry.size();
  return {};
}

// A hole of one byte reads as an entry that was cut off. A failed append() may have left one already.
void LogFile::mark_behind() {
  struct stat own = {};
  if (whole_bytes_ == 0 || !file_ || ::fstat(file_.get(), &own) != 0) return;
  if (static_cast<std::size_t>(own.st_size) == whole_bytes_ && ::ftruncate(file_.get(), own.st_size + 1) != 0) return;
  whole_bytes_ = 0;
  (void)::fdatasync(file_.get());
}

bool LogFile::is_in_place() const {
  struct stat own = {}, named = {};
  return file_ && ::fstat(file_.get(), &own) == 0 && ::stat(path_.c_str(), &named) == 0 && own.st_dev == named.st_dev &&
         own.st_ino == named.st_ino;
}

void LogFile::remove() {
  if (is_in_place()) ::unlink(path_.c_str());
  file_.reset();
}

}  // namespace tideline
