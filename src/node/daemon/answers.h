// KeptAnswers: the answers that are wanted at this node. Each is written into the node's folder of answers, when it has one, for
// whatever program acts on them there; and the latest stay in memory for a while, so that whoever asked can fetch them and see
// that they are right. Thread-safe.
//
// Each result counts for its owner, an authenticated name or empty on plain TCP. A new result displaces only its owner's oldest
// ones, and those that were in the folder at the start.
//
//   folder/00000000000000000042/output0.npy    appears whole: the folder is renamed when all of it is there
//   folder/00000000000000000042/event.json     the same in words (kept_event.h)
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "net/wire/messages.h"
#include "node/daemon/stage.h"

namespace tideline {

class KeptAnswers {
 public:
  // Makes the folder, unless its name is empty; numbers go on behind those that are there. What is in it goes, the oldest first,
  // to keep it within `folder_bytes`, and nothing else in it is touched.
  // `node`: its name, for the events. `quota`: as Quotas::results_bytes.
  static Result<std::unique_ptr<KeptAnswers>> open(const std::string& folder, Bytes folder_bytes, const std::string& node = "",
                                                   std::optional<Bytes> quota = {});

  // `is_whole`: a part of an answer is only to be fetched, and goes into no folder. The error of the disk when it cannot be
  // written; kOverloaded for one that alone exceeds the quota.
  Result<wire::Receipt> keep(const wire::SessionId& session, TensorSet answer, bool is_whole = true,
                             const std::string& owner = {});
  // Of that session only; null when it is gone.
  std::shared_ptr<const TensorSet> find(const wire::SessionId& session, std::uint64_t number) const;
  // Removes and returns a part that any session of that owner has stored; null when it is gone. The numbers of parts are random,
  // so only the holder of a receipt can take one.
  std::shared_ptr<const TensorSet> take_part(const std::string& owner, std::uint64_t number);
  // Nobody asks for it any more.
  void forget(const wire::SessionId& session, std::uint64_t number);
  // The session is gone, and with it who could fetch them.
  void leave(const wire::SessionId& session);

 private:
  KeptAnswers(std::string folder, Bytes folder_bytes, std::string node, Bytes quota);
  struct Entry {
    wire::SessionId session;
    std::uint64_t number = 0;
    std::shared_ptr<const TensorSet> answer;
    std::string owner;
  };
  struct Written {
    std::uint64_t number = 0;
    Bytes bytes = 0;
    std::string owner = {};
  };
  struct Usage {
    Bytes bytes = 0;
    std::size_t count = 0;
  };
  Status write(std::uint64_t number, const TensorSet& answer, const std::string& owner);
  // Records it, and returns the numbers of the results to delete for it.
  std::vector<std::uint64_t> add_written(const Written& result);
  std::string path_of(std::uint64_t number) const;
  template <class Which>
  void erase(Which which);

  const std::string folder_;
  const Bytes folder_bytes_;
  const std::string node_;
  const Bytes quota_;
  const std::int64_t start_ms_;  // tells the events of this start from those of others
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::uint64_t last_ = 0;
  std::deque<Entry> entries_;
  Bytes entries_bytes_ = 0;
  std::deque<Written> written_;
  Bytes written_bytes_ = 0;
  std::map<std::string, Usage> written_by_;  // by owner, except the empty one
};

}  // namespace tideline
