#include "net/http/shares.h"

#include <algorithm>

namespace tideline::http {
namespace {

constexpr std::uint64_t kHeldPerFree = 2;

// `others`: what the target's other requests hold.
Shares::Verdict judge_growth(std::uint64_t own, std::uint64_t more, std::uint64_t others, std::uint64_t free) {
  if (more > free) return Shares::Verdict::kServerFull;
  const bool is_within = more == 0 || others == 0 || others + own + more <= kHeldPerFree * (free - more);
  return is_within ? Shares::Verdict::kGranted : Shares::Verdict::kBeyondShare;
}

}  // namespace

Shares::Verdict Shares::Hold::grow_to(std::uint64_t bytes) {
  const Amount more{.connections = 1 - held_.connections, .bytes = bytes - std::min(bytes, held_.bytes)};
  if (more.connections == 0 && more.bytes == 0) return Verdict::kGranted;
  const MutexLock lock(shares_.mutex_);
  const auto known = shares_.by_target_.find(target_);
  const Amount all = known == shares_.by_target_.end() ? Amount() : known->second;
  Amount& free = shares_.free_;
  const Verdict verdict =
      std::max(judge_growth(held_.connections, more.connections, all.connections - held_.connections, free.connections),
               judge_growth(held_.bytes, more.bytes, all.bytes - held_.bytes, free.bytes));
  if (verdict != Verdict::kGranted) return verdict;
  for (Amount* amount : {&shares_.by_target_[target_], &held_}) {
    amount->connections += more.connections;
    amount->bytes += more.bytes;
  }
  free.connections -= more.connections;
  free.bytes -= more.bytes;
  return verdict;
}

Shares::Hold::~Hold() {
  if (held_.connections == 0) return;
  const MutexLock lock(shares_.mutex_);
  ++shares_.free_.connections;
  shares_.free_.bytes += held_.bytes;
  const auto all = shares_.by_target_.find(target_);
  all->second.bytes -= held_.bytes;
  if (--all->second.connections == 0) shares_.by_target_.erase(all);
}

}  // namespace tideline::http
