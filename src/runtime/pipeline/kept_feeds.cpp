#include "runtime/pipeline/kept_feeds.h"

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/hash.h"

namespace tideline {

KeptFeeds::~KeptFeeds() {
  guarded("closing input spools", [this] { pause(kAllSecured); });
}

std::shared_ptr<StoredFeed> KeptFeeds::adopt(const std::string& key, const std::string& name, std::shared_ptr<StoredFeed> next) {
  if (const auto found = feeds_.find(key); found != feeds_.end()) {
    StoredFeed& present = *found->second;
    // A file may have grown since its end.
    if (!present.counts().ended && present.stand_in_for(*next)) return found->second;
    close(key, StoredFeed::End::kPause);
  }
  constexpr std::size_t kNameDigits = 32;
  next->open(folder_.empty() ? "" : fmt::format("{}/{}", folder_, sha256(key).hex().substr(0, kNameDigits)), name);
  return feeds_[key] = std::move(next);
}

void KeptFeeds::close(const std::string& key, StoredFeed::End end) {
  if (const auto entry = feeds_.extract(key)) entry.mapped()->close(end);
}

std::vector<std::string> KeptFeeds::keys() const {
  std::vector<std::string> keys;
  keys.reserve(feeds_.size());
  for (const auto& [key, feed] : feeds_) keys.push_back(key);
  return keys;
}

void KeptFeeds::tick(std::uint64_t secured) const {
  for (const auto& [key, feed] : feeds_) feed->tick(secured);
}

void KeptFeeds::pause(std::uint64_t secured) const {
  for (const auto& [key, feed] : feeds_) feed->close(StoredFeed::End::kPause, secured);
}

}  // namespace tideline
