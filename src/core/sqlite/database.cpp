#include "core/sqlite/database.h"

#include <array>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include <SQLiteCpp/Transaction.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/text.h"
#include "core/platform/descriptor.h"

namespace tideline::sqlite {
namespace {

// Links in the folder's path are fine, but SQLITE_OPEN_NOFOLLOW refuses them anywhere.
std::string without_links(const std::string& path) {
  const std::filesystem::path given(path);
  std::error_code unknown;
  const std::filesystem::path folder =
      std::filesystem::canonical(given.has_parent_path() ? given.parent_path() : std::filesystem::path("."), unknown);
  return unknown ? path : (folder / given.filename()).string();
}

}  // namespace

Result<Database> Database::open(const std::string& path, const Format& format) {
  Database database(without_links(path), format);
  TIDELINE_CHECK_OK(database.check_header());
  // SQLite would create it readable for everybody. Its log takes the mode of this file.
  if (const Descriptor created(::open(database.path_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
      !created && errno != EEXIST)
    return database.error(ErrorCode::kNotFound, fmt::format("cannot be created: {}", std::generic_category().message(errno)));
  TIDELINE_CHECK_OK(database.connect());
  // Earlier releases left some with mode 0644.
  for (const char* suffix : {"", "-wal"}) ::chmod((database.path_ + suffix).c_str(), 0600);
  database.id_ = id_of(database.path_);
  return database;
}

Result<Database> Database::in_memory(const Format& format) {
  Database database("", format);
  TIDELINE_CHECK_OK(database.connect());
  return database;
}

// SQLite changes what it opens, so another program's file is recognised by its header first. A file without tables may have them
// in its log, and is left to connect().
Status Database::check_header() const {
  struct stat status {};
  if (::lstat(path_.c_str(), &status) != 0) return {};
  if (S_ISLNK(status.st_mode)) return error(ErrorCode::kInvalidArgument, "is a link; name the file itself");
  if (!S_ISREG(status.st_mode)) return error(ErrorCode::kInvalidArgument, "is not a regular file");
  if (status.st_size == 0) return {};
  const Descriptor file(::open(path_.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return {};  // SQLite says why
  std::array<unsigned char, 100> header{};
  if (::pread(file.get(), header.data(), header.size(), 0) != static_cast<ssize_t>(header.size()) ||
      std::string_view(reinterpret_cast<const char*>(header.data()), 16) != std::string_view("SQLite format 3\0", 16))
    return error(ErrorCode::kCorrupt, "is damaged, or is another kind of file");
  const auto number = [&](std::size_t at) {
    return std::uint32_t{header[at]} << 24U | std::uint32_t{header[at + 1]} << 16U | std::uint32_t{header[at + 2]} << 8U |
           header[at + 3];
  };
  constexpr std::size_t kSchemaCookieAt = 40, kApplicationIdAt = 68;
  const std::uint32_t application = number(kApplicationIdAt);
  if (application == format_.application_id || (application == 0 && number(kSchemaCookieAt) == 0)) return {};
  return error(ErrorCode::kInvalidArgument, "is another kind of database");
}

Status Database::connect() {
  try {
    connection_ = std::make_unique<SQLite::Database>(path_.empty() ? ":memory:" : path_.c_str(),
                                                     SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOFOLLOW);
    SQLite::Database& db = *connection_;
    // A process may have a database for each task, and the kernel caches the files too: 128 KiB instead of 2 MB.
    db.exec("PRAGMA trusted_schema=OFF; PRAGMA locking_mode=EXCLUSIVE; PRAGMA cache_size=-128");
    const auto number = [&](const char* sql) { return db.execAndGet(sql).getInt64(); };
    const std::int64_t application = number("PRAGMA application_id"), version = number("PRAGMA user_version");
    const bool is_empty = number("SELECT count(*) FROM sqlite_master") == 0;
    if (application != std::int64_t{format_.application_id} && !(is_empty && application == 0))
      return error(ErrorCode::kInvalidArgument, "is another kind of database");
    if (version > format_.version || version < 0)
      return error(ErrorCode::kUnsupported, fmt::format("is of version {}, and this build reads {}", version, format_.version));
    if (is_empty && format_.shrinks) db.exec("PRAGMA auto_vacuum=INCREMENTAL");
    db.exec(fmt::format("PRAGMA journal_mode=WAL; PRAGMA synchronous={}", format_.sync_commits ? "FULL" : "NORMAL"));
    // An existing file is not written here, so that it opens on a full disk.
    db.exec("BEGIN EXCLUSIVE");
    db.exec(format_.schema);
    if (is_empty)
      db.exec(fmt::format("PRAGMA application_id={}; PRAGMA user_version={}", format_.application_id, format_.version));
    db.exec("COMMIT");
    version_ = is_empty ? format_.version : std::max(1, static_cast<int>(version));
    return {};
  } catch (const SQLite::Exception& exception) {
    return error(exception);
  }
}

Status Database::run(const Work& work) {
  try {
    work(*connection_);
    return {};
  } catch (const SQLite::Exception& exception) {
    return error(exception);
  }
}

Status Database::transaction(const Work& work) {
  return run([&](SQLite::Database& db) {
    SQLite::Transaction all(db);
    work(db);
    all.commit();
  });
}

std::optional<Database::FileId> Database::id_of(const std::string& path) {
  struct stat status {};
  if (::lstat(path.c_str(), &status) != 0) return std::nullopt;
  return FileId{status.st_dev, status.st_ino};
}

bool Database::is_in_place() const { return path_.empty() || (id_ && id_of(path_) == id_); }

Error Database::error(ErrorCode code, std::string_view problem) const {
  return {code, fmt::format("the {} {} {}", format_.name, path_.empty() ? "in memory" : printable(path_, 400), problem)};
}

Error Database::error(const SQLite::Exception& exception) const {
  const std::string reason = printable(exception.what(), 200);
  // SQLiteCpp's own findings, such as a missing row or column, have no code.
  switch (exception.getErrorCode() < 0 ? SQLITE_ERROR : exception.getErrorCode() & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED: return error(ErrorCode::kOverloaded, "is in use by another process");
    case SQLITE_NOTADB:
    case SQLITE_CORRUPT:
    case SQLITE_ERROR:  // our statements are constant, so the file's schema is not what its version says
      return error(ErrorCode::kCorrupt, fmt::format("is damaged ({})", reason));
    default: return error(ErrorCode::kNotFound, fmt::format("cannot be read or written: {}", reason));
  }
}

Result<std::string> set_aside(const std::string& path) {
  const std::string aside = path + ".damaged";
  std::error_code failure, ignored;
  std::filesystem::rename(path, aside, failure);
  if (failure) return Error{ErrorCode::kNotFound, fmt::format("cannot rename {}: {}", printable(path, 400), failure.message())};
  std::filesystem::remove(aside + "-wal", ignored);
  std::filesystem::rename(path + "-wal", aside + "-wal", ignored);
  std::filesystem::remove(path + "-shm", ignored);
  return aside;
}

}  // namespace tideline::sqlite
