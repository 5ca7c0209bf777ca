// Spool: undelivered events of one destination, in order, in one SQLite file. Not thread-safe. The file is locked while it is
// open. Errors are those of core/sqlite/database.h.
//
// Version 1 stored an MQTT topic or "TASK/SOURCE" with each line, and nothing about the destination. It is read as it is and
// upgraded by the first commit that adds events.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "runtime/sinks/event.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::answers {

struct SpooledEvent {
  std::int64_t row = 0;  // rising, above 0
  Event event;           // task, source and line
  std::string topic;     // of version 1 only
};

class Spool {
 public:
  // The lines of an input spool are binary, and its commits survive a crash of the process but not a power cut.
  enum class Use : std::uint8_t { kEvents, kInput };
  // Creates the file if it is missing. `destination` is recorded for messages about orphans; empty keeps the recorded one.
  static Result<Spool> open(const std::string& path, const std::string& destination, Use use = Use::kEvents);
  Spool(Spool&& other) noexcept;
  Spool& operator=(Spool&& other) noexcept;
  ~Spool();

  std::uint64_t size() const { return size_; }
  const std::string& destination() const { return destination_; }
  // False when the file has been deleted or replaced.
  bool is_in_place() const;

  // One transaction. Returns the row of the first added event; the others follow without gaps.
  Result<std::int64_t> commit(std::span<const std::int64_t> remove, std::span<const Event* const> add);
  // The first `count` events after `row`, up to the one with which their lines reach `bytes`.
  Result<std::vector<SpooledEvent>> read(std::int64_t row, std::size_t count, std::uint64_t bytes = 64'000'000);
  // All events after `row` that can be read. Of a damaged file, those before the first and after the last damaged page.
  std::vector<SpooledEvent> salvage(std::int64_t row);

  // Closes and deletes the file. The last call.
  void discard();

 private:
  Spool(sqlite::Database database, std::string destination);
  Status select(std::int64_t row, const char* order, std::int64_t count, std::uint64_t bytes, std::vector<SpooledEvent>& events);

  std::unique_ptr<sqlite::Database> database_;
  std::string destination_;
  int version_ = 1;
  std::uint64_t size_ = 0;
  std::int64_t last_row_ = 0;
};

}  // namespace tideline::answers
