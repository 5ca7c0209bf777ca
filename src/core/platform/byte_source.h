// ByteSource: a sequence of bytes that lie in memory or in open files, and are read on demand. A value; copies share the data.
// Const functions are thread-safe.
//
// Files are read, not mapped, so truncating one cannot crash this process. Renaming or deleting one changes nothing. Once it is
// overwritten in place, every read fails with kCorrupt.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/platform/descriptor.h"

namespace tideline {

class ByteSource {
 public:
  ByteSource() = default;
  // Both borrow `bytes`.
  ByteSource(std::string_view bytes);                                            // NOLINT: as a view converts
  ByteSource(const std::string& bytes) : ByteSource(std::string_view(bytes)) {}  // NOLINT
  // With the checks of read_file() and read_beneath() (files.h).
  static Result<ByteSource> open(const std::string& path, std::uint64_t bytes_max);
  static Result<ByteSource> open_inside(const std::string& folder, const std::string& relative);

  void append_bytes(std::string bytes);
  void append(const ByteSource& other);

  std::uint64_t size() const { return size_; }
  // Clamped to the end.
  ByteSource slice(std::uint64_t offset, std::uint64_t length) const;
  Result<std::string> read() const;
  Status for_each_chunk(const std::function<Status(std::string_view)>& take) const;
  Result<Sha256> hash() const;
  // Creates the file, without syncing it. kOverloaded when the disk is full.
  Status write(const std::string& path) const;
  // The same bytes in a file without a name in `folder`, which no other program can change. Reads check it for damage.
  Result<ByteSource> private_copy(const std::string& folder) const;

 private:
  struct File;
  struct Part {
    std::uint64_t begin = 0;  // in this source
    std::uint64_t size = 0;
    std::uint64_t offset = 0;  // in `file` or `memory`
    std::shared_ptr<const File> file = nullptr;
    const char* memory = nullptr;
    std::shared_ptr<const std::string> owner = nullptr;
  };
  static ByteSource of_file(Descriptor descriptor, std::string name, std::vector<std::size_t> checksums = {});
  void add(Part part);
  Status read_into(char* target) const;

  std::vector<Part> parts_;
  std::uint64_t size_ = 0;
};

// For large temporary files: TMPDIR, or else /var/tmp if it is writable, because /tmp is often in memory.
std::string large_files_folder();

}  // namespace tideline
