// DispatchExecutor: installs and removes the further cuts that the dispatcher wants for its routes.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "runtime/dispatch/dispatch_request.h"

namespace tideline::dispatch {

void DispatchExecutor::in_background(std::function<void()> job) {
  const auto counted = std::make_shared<std::function<void()>>(std::move(job));
  const auto run = [this, counted] {
    guarded("changing a cut", std::exchange(*counted, nullptr));
    const MutexLock lock(hub_.mutex_);
    --background_jobs_;
    hub_.has_ended_attempt_.notify_all();
  };
  if (hub_.pool_.post(run)) ++background_jobs_;
}

void DispatchExecutor::follow_cuts() {
  std::map<CutKey, std::shared_ptr<const Route>> wanted;
  for (const auto& route : usable_)
    if (route->install_cut && !is_closing_)
      for (const std::uint32_t blocks : hub_.dispatcher_.wanted_cuts(task_, route->id)) wanted[{route->id, blocks}] = route;
  for (auto next = cuts_.begin(); next != cuts_.end();) {
    const auto cut = next++;
    // Closing its connections must not hold up the other tasks.
    if (!wanted.contains(cut->first)) in_background([gone = std::move(cuts_.extract(cut).mapped())] { gone->cancel.cancel(); });
  }
  for (const auto& entry : wanted) {
    if (cuts_.contains(entry.first)) continue;
    const auto cut = std::make_shared<InstalledCut>();
    Route route = *entry.second;
    // The planned cut must be free to end meanwhile.
    route.executor = nullptr;
    in_background([this, key = entry.first, route, cut] { install_cut(key, route, *cut); });
    cuts_[entry.first] = cut;
  }
}

void DispatchExecutor::install_cut(const CutKey& key, const Route& planned, InstalledCut& cut) {
  const RouteCuts& cuts = planned.terms.cuts;
  const CutTerms& terms = *std::ranges::find(cuts.others, key.second, &CutTerms::blocks);
  const auto route = std::make_shared<Route>(planned);
  Status installed = out_of_memory();
  guarded("installing a cut", [&] { installed = planned.install_cut(terms, *route, cut.cancel); });
  MutexLock lock(hub_.mutex_);
  if (const auto present = cuts_.find(key); present == cuts_.end() || present->second.get() != &cut) return;
  if (installed) cut.route = route;
  set_cut_ready(key, installed.has_value());
  const bool is_news = announced_cuts_.emplace(terms.blocks, installed.has_value()).second;
  lock.unlock();
  if (!is_news) return;
  const bool is_deeper = terms.blocks > cuts.planned.blocks;
  const std::string cause = is_deeper ? cuts.server + " is busy" : cuts.gateway + " is slow";
  log(LogLevel::kInfo, installed
                           ? fmt::format("{}while {}, requests may take '{}', which sends {} instead of {}", options_.log_prefix,
                                         cause, route->name, format_bytes(terms.bytes), format_bytes(cuts.planned.bytes))
                           : fmt::format("{}while {}, requests cannot take the cut after {} blocks: {}", options_.log_prefix,
                                         cause, terms.blocks, installed.error().message));
}

void DispatchExecutor::set_cut_ready(const CutKey& key, bool is_ready) {
  hub_.dispatcher_.set_cut_ready(dispatch_now(), task_, key.first, key.second, is_ready);
  follow_cuts();
}

}  // namespace tideline::dispatch
