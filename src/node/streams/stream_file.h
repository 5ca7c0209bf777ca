// StreamFile: the SQLite file in which a node stores its streams and their unacknowledged results. It holds the format and the
// recovery from damage; StreamStore decides what is written when. Errors are those of sqlite::Database. Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "net/wire/stream_messages.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::streams {

// A row's key is its stream's place and the result's number: more numbers than a camera has frames in a thousand years.
inline constexpr std::uint64_t kResultNumberMax = (std::uint64_t{1} << 40) - 1;

struct KeptAnswer {
  wire::StreamAnswer answer;
  std::string payload;
  std::uint64_t run = 0;  // with answer.number, the result's id
};

// A number of results and what they count towards the store's limit.
struct Extent {
  std::uint64_t count = 0;
  Bytes bytes = 0;
  void add(std::size_t payload_bytes);
  void remove(const Extent& part);
};

struct StreamRecord {
  std::int64_t place = 0;  // its range of keys
  Sha256 id;
  std::string request;  // an encoded wire::StartStream
  std::string inputs;
  std::string owner;            // the authenticated name that started it; empty: none has used it
  std::uint64_t first_run = 0;  // of the results that name no run: those of earlier releases
  bool is_paused = false;
  std::uint64_t reserved = 1;  // smaller numbers may have been used
  std::uint64_t lost = 0;
  std::chrono::seconds silent{0};
  // Of its results in the file:
  Extent stored;
  struct Run {
    std::uint64_t id = 0;
    std::uint64_t last = 0;  // number
  };
  std::vector<Run> runs;  // oldest first

  std::uint64_t newest() const { return runs.empty() ? 0 : runs.back().last; }
  void note_stored(std::uint64_t run, std::uint64_t number, std::size_t payload_bytes);
};

class StreamFile {
 public:
  static Result<std::unique_ptr<StreamFile>> open(const std::string& path);
  struct Salvaged {
    StreamRecord record;
    std::uint64_t released = 0;  // results up to this number are not needed
    std::uint64_t missing = 0;   // set by salvage(), and added to record.lost: results that were not recovered
  };
  // Makes a new file at `path` from what is readable in the file `damaged`. `streams`: as the caller knows them; if empty, they
  // are read from the damaged file. After an error all their results are missing.
  static Result<std::unique_ptr<StreamFile>> salvage(const std::string& path, const std::string& damaged,
                                                     std::vector<Salvaged>& streams);
  ~StreamFile();

  Result<std::vector<StreamRecord>> load();
  // The results after that number, in order, while `visit` returns true. kCorrupt also for a wrong checksum.
  Status read(const StreamRecord& stream, std::uint64_t after, const std::function<bool(KeptAnswer)>& visit);
  // Of the results with numbers in (after, last].
  Result<Extent> measure(const StreamRecord& stream, std::uint64_t after, std::uint64_t last);
  // The number of the result that follows `skip` others after that number.
  Result<std::uint64_t> number_after(const StreamRecord& stream, std::uint64_t after, std::uint64_t skip);

  struct Change {
    const StreamRecord* stream = nullptr;
    bool with_definition = false;  // request, inputs and owner, too
    std::uint64_t delete_up_to = 0;
    std::vector<std::shared_ptr<const KeptAnswer>> added;
  };
  // One transaction; `removed` streams go first. `sync`: it survives a power cut.
  Status write(const std::vector<Sha256>& removed, const std::vector<Change>& changes, bool sync);
  bool is_in_place() const;

 private:
  explicit StreamFile(sqlite::Database database);
  const std::unique_ptr<sqlite::Database> database_;
};

}  // namespace tideline::streams
