#include "net/authority/ledger.h"

#include <filesystem>

#include <SQLiteCpp/VariadicBind.h>
#include <fmt/format.h>

#include "core/base/text.h"
#include "core/sqlite/database.h"

namespace tideline::authority {
namespace {

// Times are seconds since 1970; hosts are separated by commas. The first release lacks revoked_serials, and ignores it.
constexpr sqlite::Format kLedgerFormat{
    .name = "certificate ledger",
    .application_id = 0x54646c41,  // "TdlA"
    .version = 1,
    .schema =
        "CREATE TABLE IF NOT EXISTS certificates (serial TEXT PRIMARY KEY, name TEXT NOT NULL, role TEXT NOT NULL,"
        "  hosts TEXT NOT NULL, lifetime INTEGER NOT NULL, not_before INTEGER NOT NULL, not_after INTEGER NOT NULL,"
        "  key_id TEXT NOT NULL, pem TEXT NOT NULL, revoked INTEGER);"
        "CREATE INDEX IF NOT EXISTS certificates_by_key ON certificates (key_id);"
        "CREATE TABLE IF NOT EXISTS tokens (hash TEXT PRIMARY KEY, name TEXT NOT NULL, role TEXT NOT NULL, hosts TEXT NOT NULL,"
        "  lifetime INTEGER NOT NULL, expires INTEGER NOT NULL, serial TEXT NOT NULL, revoked INTEGER NOT NULL);"
        "CREATE TABLE IF NOT EXISTS revoked_serials (serial TEXT PRIMARY KEY, revoked INTEGER NOT NULL);"
        "CREATE TABLE IF NOT EXISTS invitations (credential TEXT PRIMARY KEY, file TEXT NOT NULL);"
        "CREATE TABLE IF NOT EXISTS revocation_lists (number INTEGER PRIMARY KEY)",
    .sync_commits = true};

std::int64_t stored_time(WallTime time) { return time.time_since_epoch().count(); }
WallTime time_in(const SQLite::Statement& row, const char* column) { return WallTime(Seconds(row.getColumn(column).getInt64())); }
std::string text_in(const SQLite::Statement& row, const char* column) { return row.getColumn(column).getString(); }

std::string stored_hosts(const Subject& subject) {
  std::string text;
  for (const std::string& host : subject.hosts) text += (text.empty() ? "" : ",") + host;
  return text;
}

Grant grant_in(const SQLite::Statement& row) {
  const auto role = trust::parse_role(text_in(row, "role"));
  if (!role) throw SQLite::Exception("unknown role");
  const std::string hosts = text_in(row, "hosts");
  return {{text_in(row, "name"), *role, hosts.empty() ? std::vector<std::string>() : split(hosts, ',')},
          Seconds(row.getColumn("lifetime").getInt64())};
}

const char* condition_of(Ledger::By by) {
  switch (by) {
    case Ledger::By::kSerial: return "serial = ?1";
    case Ledger::By::kName: return "name = ?1";
    case Ledger::By::kKey: return "key_id = ?1";
    // Rows are never deleted, so their ids are in the order of issue, whatever the clock said.
    case Ledger::By::kSuccessorOf:
      return "name = (SELECT name FROM certificates WHERE serial = ?1) AND "
             "rowid > (SELECT rowid FROM certificates WHERE serial = ?1)";
    case Ledger::By::kAll: break;
  }
  return "?1 IS NOT NULL";
}

template <class... Values>
int execute(SQLite::Database& db, const std::string& sql, const Values&... values) {
  SQLite::Statement statement(db, sql);
  SQLite::bind(statement, values...);
  return statement.exec();
}

}  // namespace

Ledger::Ledger(FolderLock lock, std::unique_ptr<sqlite::Database> database)
    : lock_(std::move(lock)), database_(std::move(database)) {}
Ledger::Ledger(Ledger&&) noexcept = default;
Ledger::~Ledger() = default;

Result<Ledger> Ledger::open(const std::string& folder) {
  TIDELINE_TRY(FolderLock lock, FolderLock::take(folder));
  const std::string path = file_in(folder, kLedgerFile);
  if (std::error_code status; std::filesystem::file_size(path, status) == 0 || status)
    return Error{ErrorCode::kNotFound,
                 fmt::format("the ledger '{}' is missing or empty; restore it from a backup", printable(path, 400))};
  return create(folder, std::move(lock));
}

Result<Ledger> Ledger::create(const std::string& folder, FolderLock lock) {
  TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(file_in(folder, kLedgerFile), kLedgerFormat));
  return Ledger(std::move(lock), std::make_unique<sqlite::Database>(std::move(database)));
}

Result<std::vector<CertificateRecord>> Ledger::certificates(By by, const std::string& value) {
  std::vector<CertificateRecord> found;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement row(db, fmt::format("SELECT * FROM certificates WHERE {} ORDER BY not_after, rowid", condition_of(by)));
    row.bind(1, value);
    while (row.executeStep()) {
      const Grant grant = grant_in(row);
      const trust::Identity identity{grant.subject.name, grant.subject.role, text_in(row, "serial"), time_in(row, "not_before"),
                                     time_in(row, "not_after")};
      found.push_back({grant, identity, text_in(row, "key_id"), text_in(row, "pem")});
      if (!row.isColumnNull("revoked")) found.back().revoked = time_in(row, "revoked");
    }
  }));
  return found;
}

Result<std::vector<TokenRecord>> Ledger::tokens(const std::string& hash) {
  std::vector<TokenRecord> found;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement row(db, hash.empty() ? "SELECT * FROM tokens ORDER BY expires" : "SELECT * FROM tokens WHERE hash = ?");
    if (!hash.empty()) row.bind(1, hash);
    while (row.executeStep())
      found.push_back({text_in(row, "hash"), grant_in(row), time_in(row, "expires"), text_in(row, "serial"),
                       row.getColumn("revoked").getInt() != 0});
  }));
  return found;
}

Status Ledger::add(const CertificateRecord& certificate, const std::string& token_hash) {
  return database_->transaction([&](SQLite::Database& db) {
    const trust::Identity& identity = certificate.identity;
    execute(db, "INSERT INTO certificates VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, NULL)", identity.serial, identity.name,
            std::string(to_string(identity.role)), stored_hosts(certificate.grant.subject), certificate.grant.lifetime.count(),
            stored_time(identity.not_before), stored_time(identity.not_after), certificate.key_id, certificate.pem);
    if (!token_hash.empty()) execute(db, "UPDATE tokens SET serial = ? WHERE hash = ?", identity.serial, token_hash);
  });
}

Status Ledger::add(const TokenRecord& token) {
  return database_->transaction([&](SQLite::Database& db) {
    const Subject& subject = token.grant.subject;
    execute(db, "INSERT OR REPLACE INTO tokens VALUES (?, ?, ?, ?, ?, ?, ?, ?)", token.hash, subject.name,
            std::string(to_string(subject.role)), stored_hosts(subject), token.grant.lifetime.count(), stored_time(token.expires),
            token.serial, token.revoked ? 1 : 0);
  });
}

Result<std::map<std::string, std::string>> Ledger::invitation_files() {
  std::map<std::string, std::string> files;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement row(db, "SELECT * FROM invitations");
    while (row.executeStep()) files[text_in(row, "credential")] = text_in(row, "file");
  }));
  return files;
}

Status Ledger::set_invitation_file(const std::string& credential, const std::string& file) {
  return database_->transaction(
      [&](SQLite::Database& db) { execute(db, "REPLACE INTO invitations VALUES (?, ?)", credential, file); });
}

Result<int> Ledger::revoke(By by, const std::string& value) {
  int unused_tokens = 0;
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    execute(db, fmt::format("UPDATE certificates SET revoked = ?2 WHERE {} AND revoked IS NULL", condition_of(by)), value,
            stored_time(trust::wall_now()));
    if (by == By::kName)
      unused_tokens = execute(db, "UPDATE tokens SET revoked = 1 WHERE name = ? AND serial = '' AND revoked = 0", value);
  }));
  return unused_tokens;
}

Status Ledger::revoke(std::span<const Revocation> revocations) {
  return database_->transaction([&](SQLite::Database& db) {
    for (const auto& [serial, time] : revocations)
      if (execute(db, "UPDATE certificates SET revoked = max(coalesce(revoked, ?2), ?2) WHERE serial = ?1", serial,
                  stored_time(time)) == 0)
        execute(db, "INSERT INTO revoked_serials VALUES (?1, ?2) ON CONFLICT (serial) DO UPDATE SET revoked = max(revoked, ?2)",
                serial, stored_time(time));
  });
}

Result<std::optional<WallTime>> Ledger::revocation_time(const std::string& serial) {
  std::optional<WallTime> time;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement row(db, "SELECT revoked FROM revoked_serials WHERE serial = ?");
    row.bind(1, serial);
    if (row.executeStep()) time = time_in(row, "revoked");
  }));
  return time;
}

Result<std::vector<Revocation>> Ledger::revocations(int count_max) {
  std::vector<Revocation> found;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement row(db,
                          "SELECT serial, revoked, NULL AS not_after FROM revoked_serials UNION ALL "
                          "SELECT serial, revoked, not_after FROM certificates WHERE revoked IS NOT NULL "
                          "ORDER BY not_after DESC NULLS FIRST LIMIT ?");
    row.bind(1, count_max);
    while (row.executeStep()) found.push_back({text_in(row, "serial"), time_in(row, "revoked")});
  }));
  return found;
}

Result<std::int64_t> Ledger::next_list_number() {
  std::int64_t number = 0;
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    const std::int64_t last = db.execAndGet("SELECT coalesce(max(number), 0) FROM revocation_lists").getInt64();
    number = std::max(last + 1, stored_time(trust::wall_now()));
    db.exec("DELETE FROM revocation_lists");
    execute(db, "INSERT INTO revocation_lists VALUES (?)", number);
  }));
  return number;
}

}  // namespace tideline::authority
