#include "control/api/site_profiles.h"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <map>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/model_files.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/machine.h"
#include "net/client/client.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/tile_offer.h"
#include "planning/profile/profile.h"

namespace tideline {
namespace {

using namespace std::chrono_literals;

// For a node to say what it is, and for its next word while it measures.
constexpr std::chrono::seconds kFirstWord{5};
constexpr std::chrono::seconds kNextWord{20};
constexpr std::chrono::milliseconds kAskAgain{250};
constexpr std::chrono::milliseconds kReport{100};
// Hosts that are asked at the same time.
constexpr std::size_t kHostsAtOnce = 32;
constexpr std::string_view kEnd = ".profile.json";

// What times depend on besides the model and the node's name.
std::string kind_of(const Sha256& machine, std::uint32_t threads, const std::string& engine) {
  return sha256(fmt::format("{} {} {}", machine.hex(), threads, engine)).hex().substr(0, 8);
}

std::string model_key(const LoadedModel& loaded) { return loaded.chain.sha256.hex().substr(0, 16); }

bool fits(const Profile& profile, const LoadedModel& loaded, const std::vector<std::string>& codecs) {
  const auto has_exit = [&](const LoadedExit& exit) {
    return std::any_of(profile.exits.begin(), profile.exits.end(),
                       [&](const ExitProfile& known) { return known.chain_sha256 == exit.chain.sha256; });
  };
  // Times of made-up numbers do until there are real ones.
  const auto is_made_up_still = [&](const std::string& input) {
    return std::find(loaded.made_up_inputs.begin(), loaded.made_up_inputs.end(), input) != loaded.made_up_inputs.end();
  };
  return profile.chain_sha256 == loaded.chain.sha256 && profile.cuts.size() == loaded.chain.cuts.size() &&
         std::all_of(loaded.exits.begin(), loaded.exits.end(), has_exit) &&
         std::all_of(profile.made_up_inputs.begin(), profile.made_up_inputs.end(), is_made_up_still) &&
         std::all_of(codecs.begin(), codecs.end(),
                     [&](const std::string& codec) { return codec == "raw" || codec_profile(profile, codec) != nullptr; });
}

bool is_known(const std::string& file, const LoadedModel& loaded, const std::vector<std::string>& codecs) {
  const auto text = read_file(file, limits::kConfigFileBytesMax);
  const auto profile = text ? parse_profile(*text, file) : Result<Profile>(text.error());
  return profile && fits(*profile, loaded, codecs);
}

Status keep(const std::string& folder, const std::string& file, std::string_view profile) {
  TIDELINE_CHECK_OK(make_folders(folder));
  return write_file_atomic(file, profile);
}

// The usual codecs, and those that are wanted besides; nothing when the usual ones do.
std::vector<std::string> codecs_to_measure(const std::vector<std::string>& wanted) {
  std::vector<std::string> codecs = measured_codecs();
  const std::size_t usual = codecs.size();
  for (const std::string& codec : wanted)
    if (codec != "raw" && std::find(codecs.begin(), codecs.end(), codec) == codecs.end()) codecs.push_back(codec);
  return codecs.size() == usual ? std::vector<std::string>() : codecs;
}

// One site_profiles() under way.
class Asking {
 public:
  Asking(const Cluster& cluster, const std::vector<std::size_t>& nodes, const LoadedModel& loaded, const ModelFiles& files,
         Transport& transport, const SiteProfileOptions& options, const CancelToken& cancel)
      : cluster_(cluster),
        nodes_(nodes),
        loaded_(loaded),
        files_(files),
        options_(options),
        cancel_(cancel),
        client_(transport, cluster),
        is_direct_(nodes.size(), 0),
        found_(nodes.size()),
        percent_(nodes.size(), 0) {
    question_ = files.question;
    question_.codecs = codecs_to_measure(options.codecs);
    question_.time_ms = static_cast<std::uint32_t>(std::clamp<double>(options.time.count(), 1, wire::kMeasureTimeMsMax));
    std::map<std::string, std::vector<std::size_t>> hosts;
    for (std::size_t i = 0; i < nodes.size(); ++i) hosts[cluster.nodes[nodes[i]].host].push_back(i);
    for (auto& [host, places] : hosts) hosts_.push_back(std::move(places));
  }

  Result<std::vector<SiteProfile>> run(const Control& control) {
    std::vector<std::thread> threads;
    std::atomic<std::size_t> next{0}, done{0};
    const std::size_t count = std::min(hosts_.size(), kHostsAtOnce);
    const auto work = [&] {
      for (std::size_t host = next++; host < hosts_.size(); host = next++)
        for (const std::size_t i : hosts_[host]) ask(i, hosts_[host]);
      ++done;
    };
    try {
      for (std::size_t t = 0; t < count; ++t) threads.emplace_back(work);
    } catch (const std::system_error&) {
      report_exception("starting a profiling thread");
      // Those that there are do the others' work.
      if (threads.empty()) return Error{ErrorCode::kOverloaded, "[profiles] cannot start a thread to profile the nodes"};
    }
    while (done < threads.size()) {
      report(control);
      std::this_thread::sleep_for(kReport);
    }
    for (std::thread& thread : threads) thread.join();
    TIDELINE_CHECK_OK(control.check());
    return std::move(found_);
  }

 private:
  const Node& node(std::size_t i) const { return cluster_.nodes[nodes_[i]]; }

  void report(const Control& control) {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> busy;
    std::size_t sum = 0;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      sum += static_cast<std::size_t>(percent_[i]);
      if (is_measuring_.contains(i)) busy.push_back(fmt::format("{}: {} %", node(i).name, percent_[i]));
    }
    if (busy.empty()) return;
    const std::string what = nodes_.size() == 1 ? fmt::format("Measuring {} on {}", loaded_.model.graph().name, node(0).name)
                                                : fmt::format("Measuring {}", loaded_.model.graph().name);
    control.report({what, sum, 100 * nodes_.size(), nodes_.size() == 1 ? "" : fmt::format("{}", fmt::join(busy, ", "))});
  }
  void say(std::size_t i, int percent, bool is_measuring = true) {
    const std::lock_guard lock(mutex_);
    percent_[i] = percent;
    if (is_measuring)
      is_measuring_.insert(i);
    else
      is_measuring_.erase(i);
  }

  void ask(std::size_t i, const std::vector<std::size_t>& host) {
    SiteProfile& found = found_[i];
    try {
      auto done = find(i, host);
      if (done)
        found = std::move(*done);
      else
        found.error = std::move(done).error();
    } catch (const std::exception& error) {
      found.error = Error{ErrorCode::kOverloaded, fmt::format("[profiles] {}", error.what())};
    }
    say(i, 100, false);
  }

  Result<SiteProfile> find(std::size_t i, const std::vector<std::size_t>& host) {
    const std::string before = fmt::format("{}/{}-{}-", options_.folder, model_key(loaded_), node(i).name);
    // At its own address, or by the nodes before it where that cannot be reached from here.
    is_direct_[i] = client_.peer(nodes_[i], {deadline_in(kFirstWord), cancel_}) ? 1 : 0;
    const auto it = begin(i, {}, kFirstWord);
    if (!it) return last_known(i, before, it.error());
    const std::string kind = kind_of(it->piece.machine, it->piece.threads, it->piece.engine);
    SiteProfile found{.file = before + kind + std::string(kEnd)};
    if (!options_.anew && is_known(found.file, loaded_, options_.codecs)) return found;
    found.is_new = true;
    // Daemons of one host and one kind have the same times.
    for (const std::size_t other : host) {
      if (other >= i || found_[other].error || !found_[other].is_new || !found_[other].file.ends_with(kind + std::string(kEnd)))
        continue;
      TIDELINE_TRY(const std::string text, read_file(found_[other].file, limits::kConfigFileBytesMax));
      TIDELINE_CHECK_OK(keep(options_.folder, found.file, text));
      return found;
    }
    TIDELINE_TRY(const std::string text, measure(i));
    auto profile = parse_profile(text, node(i).name);
    if (!profile || !fits(*profile, loaded_, {}))
      return Error{ErrorCode::kCorrupt, fmt::format("node '{}' profiled a different model than {}{}", node(i).name,
                                                    loaded_.model.graph().name, profile ? "" : ": " + profile.error().message)};
    // Nodes do not say it: callers of earlier releases would refuse the file.
    add_reach(loaded_, *profile);
    TIDELINE_CHECK_OK(keep(options_.folder, found.file, write_profile(*profile)));
    forget_others(before, found.file);
    return found;
  }

  Result<Peer::Measured> begin(std::size_t i, const wire::MeasureModel& question, std::chrono::seconds time) {
    const Patience patience(deadline_in(time), cancel_);
    if (is_direct_[i] == 0) return client_.measure(nodes_[i], question, patience);
    TIDELINE_TRY(const auto own, client_.peer(nodes_[i], patience));
    return own->measure(question, patience);
  }
  Result<Peer::Measured> go_on(std::size_t i, const wire::GetProfile& question) {
    const Patience patience(deadline_in(kNextWord), cancel_);
    if (is_direct_[i] == 0) return client_.profile(nodes_[i], question, patience);
    TIDELINE_TRY(const auto own, client_.peer(nodes_[i], patience));
    return own->profile(question, patience);
  }
  Status push(std::size_t i, const Sha256& hash, const std::string& bytes) {
    if (is_direct_[i] == 0) return client_.push(nodes_[i], hash, bytes, cancel_, {});
    const Patience patience(deadline_in(kNextWord), cancel_);
    TIDELINE_TRY(const auto own, client_.peer(nodes_[i], patience));
    TIDELINE_TRY(const auto missing, own->missing_segments({hash}, patience));
    return missing.empty() ? Status() : own->push_segment(hash, bytes, missing.front().have_bytes, cancel_, {});
  }

  Result<std::string> measure(std::size_t i) {
    say(i, 0);
    for (const auto& [hash, bytes] : files_.bytes) TIDELINE_CHECK_OK(push(i, hash, bytes));
    TIDELINE_TRY(Peer::Measured part, begin(i, question_, kNextWord));
    std::string text;
    while (part.piece.bytes == 0 || text.size() < part.piece.bytes) {
      if (part.piece.bytes == 0) {
        say(i, static_cast<int>(part.piece.done_ppm / (limits::kShareMax / 100)));
        if (cancel_.wait_for(kAskAgain)) return Error{ErrorCode::kCancelled, "interrupted"};
      }
      TIDELINE_TRY(part, go_on(i, {.number = part.piece.number, .offset = text.size()}));
      if (part.piece.offset != text.size() || (part.piece.bytes > 0 && part.bytes.empty()))
        return Error{ErrorCode::kCorrupt, fmt::format("node '{}' sent its profile out of order", node(i).name)};
      text.append(reinterpret_cast<const char*>(part.bytes.data()), part.bytes.size());
    }
    return text;
  }

  // Of a node that cannot be asked, the newest profile that it has given; otherwise why there is none and what to do.
  Result<SiteProfile> last_known(std::size_t i, const std::string& before, const Error& why) {
    if (why.code == ErrorCode::kCancelled) return why;
    const bool is_old = why.code == ErrorCode::kUnsupported || why.code == ErrorCode::kCorrupt;
    if (!options_.anew) {
      std::filesystem::file_time_type newest;
      SiteProfile found;
      for (const std::string& file : files_like(before)) {
        std::error_code unknown;
        const auto time = std::filesystem::last_write_time(file, unknown);
        if (unknown || (!found.file.empty() && time <= newest) || !is_known(file, loaded_, options_.codecs)) continue;
        newest = time;
        found.file = file;
      }
      found.note = fmt::format("node '{}' {}: using its last profile", node(i).name,
                               is_old ? "does not report its hardware" : "is unreachable");
      if (!found.file.empty()) return found;
    }
    const std::string by_hand = fmt::format(
        "run `tideline profile {} --out FILE` on it and pass the file with --profile {}=FILE, or in a fleet with profiles: {{{}: "
        "FILE}}",
        files_.question.files.front().name, node(i).name, node(i).name);
    if (is_old)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("node '{}' runs an earlier release that cannot profile models remotely: update it, or {}",
                               node(i).name, by_hand)};
    return Error{why.code, fmt::format("there is no profile of {} for node '{}', which is unreachable: start it, or {} ({})",
                                       loaded_.model.graph().name, node(i).name, by_hand, why.message)};
  }

  // "FOLDER/KEY-NODE-xxxxxxxx.profile.json", whatever the x are.
  std::vector<std::string> files_like(const std::string& before) const {
    std::vector<std::string> like;
    const auto names = list_files(options_.folder);
    if (!names) return like;
    for (const std::string& name : *names) {
      std::string file = options_.folder + "/" + name;
      if (file.starts_with(before) && file.ends_with(kEnd) && file.size() == before.size() + 8 + kEnd.size())
        like.push_back(std::move(file));
    }
    return like;
  }
  // The node is another machine now, or has another engine.
  void forget_others(const std::string& before, const std::string& file) const {
    std::error_code ignored;
    for (const std::string& other : files_like(before))
      if (other != file) std::filesystem::remove(other, ignored);
  }

  const Cluster& cluster_;
  const std::vector<std::size_t>& nodes_;
  const LoadedModel& loaded_;
  const ModelFiles& files_;
  const SiteProfileOptions& options_;
  const CancelToken& cancel_;
  ClusterClient client_;
  wire::MeasureModel question_;
  std::vector<std::vector<std::size_t>> hosts_;  // places in `nodes`
  std::vector<char> is_direct_;                  // each written by one thread; so are those of found_
  std::vector<SiteProfile> found_;
  std::mutex mutex_;
  std::vector<int> percent_;            // guarded by mutex_
  std::set<std::size_t> is_measuring_;  // guarded by mutex_
};

}  // namespace

std::string profiles_folder(const std::string& cluster_file) { return cluster_file + ".profiles"; }

Result<std::vector<SiteProfile>> site_profiles(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                               const ModelArguments& arguments, const LoadedModel& loaded, Transport& transport,
                                               const SiteProfileOptions& options, const Control& control) {
  TIDELINE_TRY(const ModelFiles files, model_files(arguments, loaded));
  return Asking(cluster, nodes, loaded, files, transport, options, control.cancel).run(control);
}

Result<std::vector<SiteProfile>> local_profiles(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                                const LoadedModel& loaded, const SiteProfileOptions& options,
                                                const Control& control) {
  std::vector<std::string> codecs = codecs_to_measure(options.codecs);
  if (codecs.empty()) codecs = measured_codecs();
  std::map<int, SiteProfile> by_threads;
  std::vector<SiteProfile> all;
  for (const std::size_t node : nodes) {
    const int threads = cluster.nodes[node].threads;
    const auto [known, is_first] = by_threads.try_emplace(threads);
    SiteProfile& found = known->second;
    if (is_first) {
      const std::string kind = kind_of(machine_kind(), static_cast<std::uint32_t>(threads), loaded.engine->version());
      found.file = fmt::format("{}/{}-{}{}", options.folder, model_key(loaded), kind, kEnd);
      if (options.anew || !is_known(found.file, loaded, options.codecs)) {
        TIDELINE_TRY(const Profile profile, measure_here(loaded, threads, options.time, codecs, control));
        TIDELINE_CHECK_OK(keep(options.folder, found.file, write_profile(profile)));
        found.is_new = true;
      }
    }
    all.push_back(found);
  }
  return all;
}

}  // namespace tideline
