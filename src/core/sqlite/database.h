// Database: an SQLite file of one of our formats, over SQLiteCpp. It owns what all stores share: the check of the file's type and
// version, its mode (0600), its lock, and the translation of exceptions into errors. Not thread-safe.
//
// Errors name the file, and their code says what to do:
//   kCorrupt          the file is damaged: set_aside() and open a new one
//   kInvalidArgument  it belongs to another program, or is no regular file; it is left unchanged
//   kUnsupported      a later release wrote it; it is left unchanged
//   kOverloaded       another process holds its lock
//   kNotFound         the disk cannot be read or written (full, read-only, no such folder): retry later, or use in_memory()
//
//   TIDELINE_TRY(auto database, sqlite::Database::open(path, kSpoolFormat));
//   TIDELINE_CHECK_OK(database.transaction([&](SQLite::Database& db) { db.exec("DELETE FROM events"); }));
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include <SQLiteCpp/Database.h>
#include <SQLiteCpp/Statement.h>

#include "core/base/result.h"

namespace tideline::sqlite {

struct Format {
  const char* name = "";             // for messages: "event spool"
  std::uint32_t application_id = 0;  // marks the file as ours
  int version = 1;                   // of new files, and the latest that opens
  const char* schema = "";           // run at every open, so each statement has IF NOT EXISTS
  bool sync_commits = false;         // a commit survives a power cut; otherwise it survives a crash of the process
  bool shrinks = false;              // `PRAGMA incremental_vacuum` returns free pages to the file system
};

class Database {
 public:
  using Work = std::function<void(SQLite::Database&)>;

  // Creates the file if it is missing. The lock is exclusive and held until the destructor.
  static Result<Database> open(const std::string& path, const Format& format);
  static Result<Database> in_memory(const Format& format);

  // Runs `work`, whose statements may throw SQLite::Exception.
  Status run(const Work& work);
  // The same in one transaction: all of it is committed, or none.
  Status transaction(const Work& work);

  // Of the file as it was opened; a file without a version has version 1. The caller migrates and sets `PRAGMA user_version`.
  int version() const { return version_; }
  // Without links; empty in memory.
  const std::string& path() const { return path_; }
  // False when the file has been deleted or replaced since it was opened.
  bool is_in_place() const;

 private:
  using FileId = std::pair<std::uint64_t, std::uint64_t>;  // device and inode
  Database(std::string path, const Format& format) : path_(std::move(path)), format_(format) {}
  static std::optional<FileId> id_of(const std::string& path);
  Status connect();
  Status check_header() const;
  Error error(ErrorCode code, std::string_view problem) const;
  Error error(const SQLite::Exception& exception) const;

  std::string path_;
  Format format_;
  int version_ = 1;
  std::optional<FileId> id_;
  std::unique_ptr<SQLite::Database> connection_;
};

// Renames a damaged file, which must be closed, and its write-ahead log to PATH.damaged, in place of an earlier one. Returns the
// new name.
Result<std::string> set_aside(const std::string& path);

}  // namespace tideline::sqlite
