#include "core/platform/byte_source.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <system_error>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/text.h"

namespace tideline {
namespace {

// Stays in the processor's cache between reading and hashing.
constexpr std::uint64_t kSourceChunkBytes = 128 << 10;

Error unwritable_in(const std::string& place) {
  return {ErrorCode::kOverloaded,
          fmt::format("cannot write to '{}': {}", printable(place), std::generic_category().message(errno))};
}

Status write_chunk(const Descriptor& file, std::string_view bytes, const std::string& place) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(file.get(), bytes.data(), bytes.size());
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return unwritable_in(place);
    bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return {};
}

}  // namespace

struct ByteSource::File {
  Descriptor descriptor;
  std::string name;
  std::vector<std::size_t> checksums;  // of a private copy, by chunk
  struct stat opened {};

  bool is_unchanged() const {
    struct stat now {};
    return ::fstat(descriptor.get(), &now) == 0 && now.st_size == opened.st_size && now.st_mtim.tv_sec == opened.st_mtim.tv_sec &&
           now.st_mtim.tv_nsec == opened.st_mtim.tv_nsec;
  }

  Status read_plain(std::uint64_t offset, std::uint64_t size, char* target) const {
    std::uint64_t done = 0;
    while (done < size) {
      const ssize_t got = ::pread(descriptor.get(), target + done, size - done, static_cast<off_t>(offset + done));
      if (got < 0 && errno == EINTR) continue;
      if (got < 0)
        return Error{ErrorCode::kCorrupt,
                     fmt::format("cannot read '{}': {}", printable(name), std::generic_category().message(errno))};
      if (got == 0) break;
      done += static_cast<std::uint64_t>(got);
    }
    if (done == size && (!checksums.empty() || is_unchanged())) return {};
    return Error{ErrorCode::kCorrupt,
                 fmt::format("'{}' was overwritten or truncated while in use: load it again", printable(name))};
  }

  Status read(std::uint64_t offset, std::uint64_t size, char* target) const {
    if (checksums.empty()) return read_plain(offset, size, target);
    std::string chunk;
    for (std::uint64_t done = 0; done < size;) {
      const std::uint64_t number = (offset + done) / kSourceChunkBytes, begin = number * kSourceChunkBytes;
      chunk.resize(std::min(kSourceChunkBytes, static_cast<std::uint64_t>(opened.st_size) - begin));
      TIDELINE_CHECK_OK(read_plain(begin, chunk.size(), chunk.data()));
      if (std::hash<std::string_view>()(chunk) != checksums[number])
        return Error{ErrorCode::kCorrupt, fmt::format("'{}' was damaged on the disk: restart this program", printable(name))};
      done += chunk.copy(target + done, size - done, offset + done - begin);
    }
    return {};
  }
};

ByteSource::ByteSource(std::string_view bytes) { add({.size = bytes.size(), .memory = bytes.data()}); }

ByteSource ByteSource::of_file(Descriptor descriptor, std::string name, std::vector<std::size_t> checksums) {
  const auto file = std::make_shared<File>(File{std::move(descriptor), std::move(name), std::move(checksums)});
  ByteSource source;
  if (::fstat(file->descriptor.get(), &file->opened) == 0)
    source.add({.size = static_cast<std::uint64_t>(file->opened.st_size), .file = file});
  return source;
}

void ByteSource::add(Part part) {
  if (part.size == 0) return;
  part.begin = size_;
  size_ += part.size;
  parts_.push_back(std::move(part));
}

void ByteSource::append_bytes(std::string bytes) {
  const auto owner = std::make_shared<const std::string>(std::move(bytes));
  add({.size = owner->size(), .memory = owner->data(), .owner = owner});
}

void ByteSource::append(const ByteSource& other) {
  for (const Part& part : other.parts_) add(part);
}

ByteSource ByteSource::slice(std::uint64_t offset, std::uint64_t length) const {
  ByteSource result;
  if (offset >= size_) return result;
  for (auto at = std::ranges::upper_bound(parts_, offset, {}, &Part::begin) - 1; at != parts_.end() && result.size_ < length;
       ++at) {
    Part part = *at;
    const std::uint64_t skipped = offset + result.size_ - part.begin;
    part.offset += skipped;
    part.size = std::min(part.size - skipped, length - result.size_);
    result.add(std::move(part));
  }
  return result;
}

Status ByteSource::read_into(char* target) const {
  for (const Part& part : parts_) {
    if (part.file) TIDELINE_CHECK_OK(part.file->read(part.offset, part.size, target + part.begin));
    if (part.memory != nullptr) std::memcpy(target + part.begin, part.memory + part.offset, part.size);
  }
  return {};
}

Result<std::string> ByteSource::read() const {
  std::string bytes(size_, '\0');
  TIDELINE_CHECK_OK(read_into(bytes.data()));
  return bytes;
}

Status ByteSource::for_each_chunk(const std::function<Status(std::string_view)>& take) const {
  std::string chunk;
  for (std::uint64_t offset = 0; offset < size_; offset += kSourceChunkBytes) {
    chunk.resize(std::min(kSourceChunkBytes, size_ - offset));
    TIDELINE_CHECK_OK(slice(offset, chunk.size()).read_into(chunk.data()));
    TIDELINE_CHECK_OK(take(chunk));
  }
  return {};
}

Result<Sha256> ByteSource::hash() const {
  Sha256Stream stream;
  TIDELINE_CHECK_OK(for_each_chunk([&](std::string_view chunk) {
    stream.update(chunk);
    return Status();
  }));
  return stream.finish();
}

Status ByteSource::write(const std::string& path) const {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return unwritable_in(path);
  return for_each_chunk([&](std::string_view chunk) { return write_chunk(file, chunk, path); });
}

Result<ByteSource> ByteSource::private_copy(const std::string& folder) const {
  // Not O_TMPFILE, which some file systems lack.
  std::string path = folder + "/.weights-XXXXXX";
  Descriptor file(::mkostemp(path.data(), O_CLOEXEC));
  if (!file || ::unlink(path.c_str()) != 0) return unwritable_in(folder);
  std::vector<std::size_t> checksums;
  TIDELINE_CHECK_OK(for_each_chunk([&](std::string_view chunk) {
    checksums.push_back(std::hash<std::string_view>()(chunk));
    return write_chunk(file, chunk, folder);
  }));
  return of_file(std::move(file), std::move(path), std::move(checksums));
}

std::string large_files_folder() {
  if (const char* const chosen = std::getenv("TMPDIR"); chosen != nullptr && *chosen != '\0') return chosen;
  return ::access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

}  // namespace tideline
