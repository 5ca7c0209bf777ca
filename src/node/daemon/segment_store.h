// SegmentStore: the node's segments on disk, named by their SHA-256. A segment arrives in chunks, is resumed where a broken
// upload stopped, is checked against its name before it is anybody's, and is on the disk before its name counts.
//
// An upload belongs to the session that sends it, so that nobody can spoil another's. When its session has left, whoever pushes
// the same segment next goes on with it; should the bytes then be wrong, they are dropped and the sender begins anew. What an
// upload promises counts against the store's limit from its first piece on; uploads that nobody goes on with give way, and so do
// segments that no plan keeps, the one used last the longest ago first.
//
// Uploads and segments count towards the quota of their `owner`, the authenticated name that sent them; it is empty on plain TCP,
// which has no quota. An owner at its quota evicts only its own, and never ends another owner's active upload.
// Thread-safe. Several stores, also of several processes, may share one folder: each counts what the others have written, and
// deletes no whole segment, because the others may need it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/clock.h"
#include "core/platform/descriptor.h"
#include "net/wire/messages.h"
#include "node/daemon/piece_lists.h"
#include "node/daemon/segment_owners.h"

namespace tideline {

class SegmentStore {
 public:
  // Where an upload stands.
  struct Upload {
    std::uint64_t have_bytes = 0;  // the next piece must start there
    bool complete = false;
  };
  // What files of the folder take.
  struct Use {
    Bytes bytes = 0;
    std::size_t segments = 0;
  };

  // Creates the folder. `bytes_max` bounds everything in it, and what the uploads under way still promise; limits.h bounds the
  // number of its files. `clock` must outlive the store. `quota`: as Quotas::store_bytes.
  static Result<std::unique_ptr<SegmentStore>> open(const std::string& folder, Bytes bytes_max,
                                                    const MonotonicClock& clock = real_clock(), std::optional<Bytes> quota = {});
  ~SegmentStore();

  // Whether read() will give it: the file's bytes have been verified since they last changed. Damaged files are deleted.
  bool has(const Sha256& hash) const;
  // Of the whole package. kNotFound.
  Result<Bytes> size(const Sha256& hash) const;
  // Whole segments in the folder.
  std::size_t count() const;
  // As long as the answer lives, the segment does not give way to others.
  std::shared_ptr<void> keep(const Sha256& hash);
  // The package. kNotFound; kCorrupt when the file no longer has its name's hash (it is deleted then).
  Result<std::string> read(const Sha256& hash) const;

  // Its path, for mapping. The store never changes a whole segment's file. kNotFound, also if it was damaged.
  Result<std::string> verified_file(const Sha256& hash) const;
  // The package into a new file, for who reads it by its name.
  Status copy_to(const Sha256& hash, const std::string& file) const;

  // Bytes of an unfinished upload that are already here and that `session` may go on with; 0 when there is none.
  std::uint64_t resume_at(const wire::SessionId& session, const Sha256& hash, const std::string& owner = {});
  // Appends one piece of a segment of `total` bytes, if `offset` is where the upload stands, and says where it stands then.
  // With the last piece the whole is hashed and synced. kCorrupt when it has another hash (it is deleted then); kInvalidArgument
  // for another `total` than before or outside the limits; kOverloaded when it does not fit or the disk takes no more.
  Result<Upload> put(const wire::SessionId& session, const Sha256& hash, std::uint64_t total, std::uint64_t offset,
                     std::span<const std::byte> piece, const std::string& owner = {});
  // Replaces the upload's previous offer. Whenever the upload reaches a piece that `owner` has supplied to any file of the store,
  // the store adds it by itself, and put() reports the bytes behind it. Errors as of put(), which also verifies offered pieces.
  Result<wire::PiecesHeld> offer(const wire::SessionId& session, const wire::OfferPieces& offer, const std::string& owner = {});
  // The chunks of an offer may overtake each other. Waits a limited time for those before `offset`, or until `gives_up`.
  void await_offset(const wire::SessionId& session, const Sha256& hash, std::uint64_t offset,
                    const std::function<bool()>& gives_up);
  // The session is gone: others may go on with its uploads.
  void leave(const wire::SessionId& session);

  // Stores what `produce` passes to its argument, and lets every owner's uploads use its pieces. All bytes must come from
  // `produce`, also if the store has the file: that proves them public. The file counts for `owner`, but gives way to any upload
  // that needs its room. Errors as of put(), and those of `produce`.
  using Receiver = std::function<Status(std::string_view)>;
  Status add_public(const Sha256& hash, std::uint64_t total, const std::string& owner,
                    const std::function<Status(const Receiver&)>& produce);
  bool has_public(const Sha256& hash) const { return lists_.is_public(path(hash)) && has(hash); }

 private:
  struct Partial;
  struct Verified;

  SegmentStore(std::string folder, Bytes bytes_max, Bytes quota, const MonotonicClock& clock);
  std::string path(const Sha256& hash) const { return folder_ + "/" + hash.hex() + ".segment"; }
  // The file of that segment was used now.
  void touch(const Sha256& hash, int file) const;
  Status list_as_public(const Sha256& hash);
  // These REQUIRE mutex_.
  void find_orphans();
  // Deletes the inputs of earlier profiles, which up to 1.3.0 were real frames, unless another store uses the folder.
  void drop_samples();
  void drop_expired();
  std::shared_ptr<Partial> find(const wire::SessionId& session, const std::string& owner, const Sha256& hash);
  // Of the owner's whole segments.
  Use use_by(const std::string& owner);
  Status make_room_in_quota(const std::string& owner, Bytes total);
  Status make_room(const wire::SessionId& session, const std::string& owner, Bytes total);
  Result<std::shared_ptr<Partial>> begin(const wire::SessionId& session, const std::string& owner, const Sha256& hash,
                                         std::uint64_t total);
  // Drops an upload that has no session, has been idle or is a fetch, unless it is being written.
  bool drop_if_abandoned(const std::shared_ptr<Partial>& partial);
  void drop(const std::shared_ptr<Partial>& partial);
  // Deletes whole segments that can be missed, those that can be missed most first, until that much is gone or there are no more.
  // Returns what is gone. With an `owner`, only its segments.
  Use drop_segments(const Use& wanted, const std::string& owner = {});
  // Ends one upload that nobody owns or that has been silent, or deletes a segment, for an upload that the disk has no room for.
  // False when there is none. Takes mutex_.
  bool free_disk(const Partial& for_this);
  // Finds, adopts or begins the upload, and calls `step` with its mutex held, unless the segment is complete or must begin anew.
  using Step = std::function<Result<Upload>(const std::shared_ptr<Partial>&)>;
  Result<Upload> with_upload(const wire::SessionId& session, const std::string& owner, const Sha256& hash, std::uint64_t total,
                             bool may_begin, const Step& step);
  // These REQUIRE the upload's mutex.
  void forget(const std::shared_ptr<Partial>& partial);
  Status append(Partial& partial, std::span<const std::byte> piece);
  Status append_or_evict(const std::shared_ptr<Partial>& partial, std::span<const std::byte> piece);
  // Verifies and lists the offered pieces that have arrived, adds the held ones that follow, and finishes a complete upload.
  Result<Upload> advance(const std::shared_ptr<Partial>& partial, std::uint64_t total, const std::string& owner);
  Result<Upload> finish(const std::shared_ptr<Partial>& partial, std::uint64_t total);

  const std::string folder_;
  const Bytes bytes_max_;
  const Bytes quota_;
  const MonotonicClock& clock_;
  const PieceLists lists_;
  const Descriptor users_;  // the folder, locked by every store that uses it

  std::mutex mutex_;
  // Guarded by mutex_:
  std::vector<std::shared_ptr<Partial>> partials_;
  std::uint64_t next_partial_ = 0;
  std::map<Sha256, std::weak_ptr<void>> kept_;
  SegmentOwners owners_;

  mutable std::mutex verified_mutex_;
  mutable std::map<Sha256, Verified> verified_;  // guarded by verified_mutex_
};

}  // namespace tideline
