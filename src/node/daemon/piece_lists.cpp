#include "node/daemon/piece_lists.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <filesystem>
#include <map>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "net/wire/codec.h"

namespace tideline {
namespace {

// "TLPL" | u32 version | owner, padded with zeros | entries of u64 offset, u32 bytes, SHA-256
constexpr std::string_view kListMagicAndVersion{"TLPL\1\0\0\0", 8};
constexpr std::size_t kListHeadBytes = kListMagicAndVersion.size() + 64;
constexpr std::size_t kEntrySizeAt = 8, kEntryHashAt = 12, kListEntryBytes = 44;
constexpr std::string_view kListExtension = ".list";
// Lists count towards no quota, so tiny pieces must not make one larger than a tenth of its file and 3 kB.
constexpr std::uint64_t kFreeEntries = 64, kFileBytesPerEntry = 440;
constexpr std::size_t kEntriesReadAtOnce = 1024;

std::string list_head(const std::string& owner) {
  std::string head = std::string(kListMagicAndVersion) + owner;
  head.resize(kListHeadBytes);
  return head;
}

Descriptor open_in_store(const std::string& path, int flags) {
  return Descriptor(::open(path.c_str(), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600));
}

// Fewer bytes at the end of the file, none after an error.
std::string read_at(const Descriptor& file, std::uint64_t offset, std::size_t size) {
  std::string bytes(size, '\0');
  const ssize_t got = ::pread(file.get(), bytes.data(), size, static_cast<off_t>(offset));
  bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
  return bytes;
}

void append_entry(std::string& bytes, const PieceLists::Entry& entry) {
  std::array<std::byte, kListEntryBytes> record{};
  wire::store_le(record.data(), entry.offset);
  wire::store_le(&record[kEntrySizeAt], entry.piece.bytes);
  std::memcpy(&record[kEntryHashAt], entry.piece.hash.bytes.data(), entry.piece.hash.bytes.size());
  bytes.append(reinterpret_cast<const char*>(record.data()), record.size());
}

// Any bytes are an entry. A wrong one fails when its piece is read.
template <class Visit>
void for_each_entry(const Descriptor& list, Visit visit) {
  for (std::uint64_t at = kListHeadBytes;; at += kEntriesReadAtOnce * kListEntryBytes) {
    const std::string block = read_at(list, at, kEntriesReadAtOnce * kListEntryBytes);
    auto rest = std::as_bytes(std::span(block));
    if (rest.size() < kListEntryBytes) return;
    for (; rest.size() >= kListEntryBytes; rest = rest.subspan(kListEntryBytes)) {
      PieceLists::Entry entry{wire::load_le<std::uint64_t>(rest.data()), {wire::load_le<std::uint32_t>(&rest[kEntrySizeAt]), {}}};
      std::memcpy(entry.piece.hash.bytes.data(), &rest[kEntryHashAt], entry.piece.hash.bytes.size());
      visit(entry);
    }
  }
}

}  // namespace

std::string PieceLists::list_of(const std::string& file) const {
  return folder() + "/" + std::filesystem::path(file).filename().string() + std::string(kListExtension);
}

void PieceLists::add(const std::string& file, const std::string& owner, std::span<const Entry> entries) const {
  if (entries.empty() || !make_folders(folder())) return;
  const Descriptor list = open_in_store(list_of(file), O_RDWR | O_CREAT | O_APPEND);
  struct stat status {};
  if (!list || ::fstat(list.get(), &status) != 0) return;
  const std::string head = list_head(owner);
  const auto size = static_cast<std::uint64_t>(status.st_size);
  const bool is_own = size >= head.size() && read_at(list, 0, head.size()) == head;
  std::uint64_t count = is_own ? (size - head.size()) / kListEntryBytes : 0;
  // A crash or a full disk may have left a part of an entry.
  const std::uint64_t kept = is_own ? head.size() + count * kListEntryBytes : 0;
  if (kept != size && ::ftruncate(list.get(), static_cast<off_t>(kept)) != 0) return;
  std::string bytes = is_own ? std::string() : head;
  for (const Entry& entry : entries) {
    if (count >= kFreeEntries + (entry.offset + entry.piece.bytes) / kFileBytesPerEntry) continue;
    append_entry(bytes, entry);
    ++count;
  }
  if (::write(list.get(), bytes.data(), bytes.size()) < 0 && !is_own) remove(file);
}

void PieceLists::rename(const std::string& file, const std::string& new_file) const {
  (void)::rename(list_of(file).c_str(), list_of(new_file).c_str());
}

void PieceLists::remove(const std::string& file) const { ::unlink(list_of(file).c_str()); }

bool PieceLists::is_public(const std::string& file) const {
  return read_at(open_in_store(list_of(file), O_RDONLY), 0, kListHeadBytes) == list_head(kPublic);
}

std::vector<std::optional<PieceLists::Place>> PieceLists::find(const std::string& owner,
                                                               std::span<const wire::Piece> pieces) const {
  namespace fs = std::filesystem;
  std::vector<std::optional<Place>> places(pieces.size());
  std::multimap<Sha256, std::size_t> wanted;
  for (std::size_t i = 0; i < pieces.size(); ++i) wanted.emplace(pieces[i].hash, i);
  const std::string head = list_head(owner);
  std::error_code error;
  for (fs::directory_iterator it(folder(), error), end; !error && it != end && !wanted.empty(); it.increment(error)) {
    if (it->path().extension() != kListExtension) continue;
    const std::string name = it->path().stem().string();
    const std::string file = store_folder_ + "/" + name;
    if (::access(file.c_str(), F_OK) != 0) {
      // A finished upload is renamed before its list.
      if (::access((store_folder_ + "/" + name.substr(0, name.find('.')) + ".segment").c_str(), F_OK) != 0) remove(file);
      continue;
    }
    const Descriptor list = open_in_store(it->path(), O_RDONLY);
    if (const std::string found = read_at(list, 0, head.size()); found != head && found != list_head(kPublic)) continue;
    for_each_entry(list, [&](const Entry& entry) {
      const auto [first, last] = wanted.equal_range(entry.piece.hash);
      for (auto match = first; match != last; ++match)
        if (pieces[match->second] == entry.piece) places[match->second] = Place{file, entry.offset};
      wanted.erase(first, last);
    });
  }
  return places;
}

std::optional<std::string> PieceLists::read(const Place& place, const wire::Piece& piece) const {
  std::string bytes = read_at(open_in_store(place.file, O_RDONLY), place.offset, piece.bytes);
  if (bytes.size() == piece.bytes && sha256(bytes) == piece.hash) return bytes;
  remove(place.file);
  return std::nullopt;
}

}  // namespace tideline
