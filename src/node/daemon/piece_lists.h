// PieceLists: which pieces an identity has supplied to each file of the segment store, whole or partial. The lists are a cache
// in the store's subfolder `pieces`: without one, its weights are sent again (docs/internals/uploads.md).
//
// Has no state but the files, so its memory does not grow with the store. Thread-safe, with one writer for each list.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "net/wire/piece_messages.h"

namespace tideline {

class PieceLists {
 public:
  struct Entry {
    std::uint64_t offset = 0;
    wire::Piece piece;
  };
  struct Place {
    std::string file;
    std::uint64_t offset = 0;
  };

  // The owner of the files that the node has fetched. No identity can have this name.
  static constexpr const char* kPublic = "(public)";

  explicit PieceLists(std::string store_folder) : store_folder_(std::move(store_folder)) {}

  // A `file` is the path of a file in the store's folder. add() replaces a list of another owner.
  void add(const std::string& file, const std::string& owner, std::span<const Entry> entries) const;
  void rename(const std::string& file, const std::string& new_file) const;
  void remove(const std::string& file) const;
  bool is_public(const std::string& file) const;

  // For each piece, a place where that owner has put it, or a public one. Deletes the lists of files that are gone.
  std::vector<std::optional<Place>> find(const std::string& owner, std::span<const wire::Piece> pieces) const;
  // The piece, verified. Nothing if the file is gone or has other bytes there; it loses its list then.
  std::optional<std::string> read(const Place& place, const wire::Piece& piece) const;

 private:
  std::string folder() const { return store_folder_ + "/pieces"; }
  std::string list_of(const std::string& file) const;

  const std::string store_folder_;
};

}  // namespace tideline
