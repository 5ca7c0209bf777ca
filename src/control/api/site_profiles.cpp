#include "control/api/site_profiles.h"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/model_files.h"
#include "control/api/node_settings.h"
#include "control/api/piece_profile.h"
#include "control/api/profile_cache.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/machine.h"
#include "core/platform/thread_pool.h"
#include "models/engine/devices.h"
#include "models/load/raw_inputs.h"
#include "models/load/sample_picture.h"
#include "models/model/hub_origin.h"
#include "net/client/client.h"
#include "planning/choose/inherited_profile.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/profile_file.h"
#include "planning/choose/sample_effect.h"
#include "planning/choose/tile_offer.h"
#include "planning/profile/core_speeds.h"
#include "planning/profile/host_load.h"
#include "planning/profile/profile.h"
#include "planning/profile/short_profile.h"

namespace tideline {
namespace {

using namespace std::chrono_literals;

// For a node to say what it is, and for its next word while it measures.
constexpr std::chrono::seconds kFirstWord{5};
// The same for a server that a fleet can start without.
constexpr std::chrono::seconds kOptionalFirstWord{1};
constexpr std::chrono::seconds kNextWord{20};
constexpr std::chrono::milliseconds kAskAgain{250};
constexpr std::chrono::milliseconds kAskAgainShort{20};
constexpr std::chrono::milliseconds kReport{20};
// Provisional speeds are measured again after this time. A start waits for that only as long as an idle node would need.
constexpr std::chrono::minutes kProvisionalLife{1};
constexpr Millis kSpeedsWaitMin{3000};
constexpr double kSpeedsWaitRuns = 20;
// Of the time of a profile, what the errors of the usual codecs may take here, as on a node.
constexpr double kCodecAnswersShare = 0.15;
// Hosts that are asked at the same time.
constexpr std::size_t kHostsAtOnce = 32;

// What times depend on besides the model and the node's name.
std::string kind_of(const Sha256& machine, std::uint32_t threads, const std::string& engine) {
  return sha256(fmt::format("{} {} {}", machine.hex(), threads, engine)).hex().substr(0, 8);
}

SiteProfile site_profile(ProfileCache::Entry entry, bool is_new) {
  return {.file = std::move(entry.file), .is_new = is_new, .is_short = entry.is_short};
}

// The usual codecs, and those that are wanted besides; nothing when the usual ones do.
std::vector<std::string> codecs_to_measure(const std::vector<std::string>& wanted) {
  std::vector<std::string> codecs = measured_codecs();
  const std::size_t usual = codecs.size();
  for (const std::string& codec : wanted)
    if (codec != "raw" && std::find(codecs.begin(), codecs.end(), codec) == codecs.end()) codecs.push_back(codec);
  return codecs.size() == usual ? std::vector<std::string>() : codecs;
}

// The profile of the same graph. With other weights, `measure_briefly` must confirm it. Nothing: the model needs its own.
Result<std::optional<SiteProfile>> profile_of_graph(const ProfileCache& cache, const std::string& kind,
                                                    const SiteProfileOptions& options,
                                                    const std::function<Result<Profile>()>& measure_briefly) {
  std::optional<ProfileCache::Inherited> inherited = options.anew ? std::nullopt : cache.inherit(kind);
  if (!inherited) return std::optional<SiteProfile>();
  const bool has_other_weights = inherited->has_other_weights;
  if (has_other_weights) {
    TIDELINE_TRY(const Profile brief, measure_briefly());
    if (!confirms_profile(brief, inherited->profile)) return std::optional<SiteProfile>();
  }
  TIDELINE_TRY(ProfileCache::Entry entry, cache.confirm(*inherited));
  return std::optional(site_profile(std::move(entry), has_other_weights));
}

// One site_profiles() under way.
class Asking {
 public:
  Asking(const Cluster& cluster, const std::vector<std::size_t>& nodes, const ModelArguments& arguments,
         const LoadedModel& loaded, Transport& transport, const SiteProfileOptions& options, const CancelToken& cancel)
      : cluster_(cluster),
        nodes_(nodes),
        arguments_(arguments),
        loaded_(loaded),
        options_(options),
        cancel_(cancel),
        client_(transport, cluster),
        is_direct_(nodes.size(), 0),
        is_silent_(nodes.size(), 0),
        kinds_(nodes.size()),
        cores_(nodes.size()),
        found_(nodes.size()),
        percent_(nodes.size(), 0) {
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
      if (threads.empty()) return Error{ErrorCode::kOverloaded, "cannot start a thread to profile the nodes"};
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
      found.is_silent = is_silent_[i] != 0;
      if (!found.error && found.note.empty()) compare_settings(i);
    } catch (const std::exception& error) {
      found.error = Error{ErrorCode::kOverloaded, std::string(error.what())};
    }
    say(i, 100, false);
  }

  Result<wire::NodeStatus> status_of(std::size_t i) {
    const Patience patience(deadline_in(kFirstWord), cancel_);
    if (is_direct_[i] == 0) return client_.status(nodes_[i], patience);
    TIDELINE_TRY(const auto own, client_.peer(nodes_[i], patience));
    return own->status(patience);
  }

  Bytes memory_of(std::size_t i) {
    const auto status = status_of(i);
    return status && status->memory_max_bytes > 0 ? status->memory_max_bytes : node(i).memory_bytes.value_or(~Bytes{0});
  }

  void compare_settings(std::size_t i) {
    const auto status = status_of(i);
    std::vector<std::string> notes;
    if (status)
      for (const Error& mismatch : setting_mismatches(node(i), *status)) notes.push_back(mismatch.message);
    if (const Status recorded = status ? record_workers(found_[i].file, node(i), *status) : Status(status.error()); !recorded)
      notes.push_back(fmt::format("cannot update the worker count of node '{}': {}", node(i).name, recorded.error().message));
    found_[i].note = fmt::format("{}", fmt::join(notes, ". "));
  }

  Result<SiteProfile> find(std::size_t i, const std::vector<std::size_t>& host) {
    const ProfileCache cache(options_.folder, loaded_, node(i).name, options_.codecs);
    // A caller that knows a node to be offline gives it no address, and so saves the timeouts.
    if (node(i).host.empty()) return last_known(i, cache, {ErrorCode::kDisconnected, "it is known to be offline"});
    const Nanos timeout = options_.upload_time_max.contains(nodes_[i]) ? kOptionalFirstWord : kFirstWord;
    // At its own address, or by the nodes before it where that cannot be reached from here.
    is_direct_[i] = client_.peer(nodes_[i], {deadline_in(timeout), cancel_}) ? 1 : 0;
    const auto it = begin(i, {}, is_direct_[i] != 0 ? kFirstWord : timeout);
    is_silent_[i] = !it && is_offline(it.error()) ? 1 : 0;
    if (!it) return last_known(i, cache, it.error());
    kinds_[i] = kind_of(it->piece.machine, it->piece.threads, it->piece.engine);
    cores_[i] = static_cast<int>(it->piece.cores);
    TIDELINE_TRY(SiteProfile found, find_or_measure(i, host, cache));
    if (is_direct_[i] != 0) refresh_speeds(i, cache, found);
    return found;
  }

  // Speeds hold for one setting of a node, and provisional ones only until a quieter moment.
  void refresh_speeds(std::size_t i, const ProfileCache& cache, SiteProfile& found) {
    auto profile = read_profile_file(found.file);
    if (!profile || !profile->speeds) return;
    std::error_code unknown;
    const auto written = std::filesystem::last_write_time(found.file, unknown);
    const bool is_due =
        profile->speeds->is_provisional && !unknown && written + kProvisionalLife < std::chrono::file_clock::now();
    if (profile->speeds->cores == cores_[i] && !is_due) return;
    if (cores_[i] == 0) {
      // Provisional, so that they are measured when the node has its default threads again.
      const CoreSpeeds whole_cores{.cores = profile->speeds->cores, .lone = 1, .busy = 1, .is_provisional = true};
      if (std::exchange(*profile->speeds, whole_cores) == whole_cores) return;
    } else if (const auto fresh = measure_speeds_again(i, profile->whole)) {
      profile->speeds = updated(*profile->speeds, *fresh);
    }
    if (write_file_atomic(found.file, write_profile(*profile))) return;
    if (const auto in_memory = cache.store(kinds_[i], *profile, false)) found.file = in_memory->file;
  }

  std::optional<CoreSpeeds> measure_speeds_again(std::size_t i, Millis run) {
    const SteadyTime until = deadline_in(std::chrono::duration_cast<Nanos>(kSpeedsWaitMin + kSpeedsWaitRuns * run));
    auto part = start(i, kShortProfileTime);
    found_[i].is_deferred = false;
    const auto text = part ? fetch(i, std::move(*part), kAskAgainShort, until) : part.error();
    const auto brief = text ? parse_profile(*text, node(i).name) : text.error();
    return brief ? brief->speeds : std::nullopt;
  }

  Result<SiteProfile> find_or_measure(std::size_t i, const std::vector<std::size_t>& host, const ProfileCache& cache) {
    const std::string& kind = kinds_[i];
    std::optional<ProfileCache::Entry> cached = options_.anew ? std::nullopt : cache.find(kind);
    if (cached && !cached->is_short) return site_profile(std::move(*cached), false);
    // Daemons of one host and one kind have the same times.
    for (const std::size_t other : host) {
      if (other >= i || found_[other].error || kinds_[other] != kind || is_inherited_profile(found_[other].file) ||
          (cores_[other] == 0 && cores_[i] > 1))
        continue;
      if (found_[other].is_short && cached) return site_profile(std::move(*cached), false);
      if (!found_[other].is_new && !found_[other].is_short) continue;
      TIDELINE_TRY(const Profile profile, read_profile_file(found_[other].file));
      TIDELINE_TRY(ProfileCache::Entry copy, cache.store(kind, profile, options_.anew));
      return site_profile(std::move(copy), true);
    }
    // The refiner collects the full profile, for which the node may need the model again.
    if (cached && options_.may_be_short && options_.upload_time_max.contains(nodes_[i]))
      return site_profile(std::move(*cached), false);
    if (needs_pieces(loaded_.model.graph(), loaded_.chain, memory_of(i))) return measure_in_pieces(i, cache);
    std::optional<SiteProfile> brief;
    const auto measure_briefly = [&]() -> Result<Profile> {
      TIDELINE_TRY(brief, measure(i, cache, kShortProfileTime));
      return read_profile_file(brief->file);
    };
    TIDELINE_TRY(std::optional<SiteProfile> inherited, profile_of_graph(cache, kind, options_, measure_briefly));
    if (inherited) return std::move(*inherited);
    if (brief && !cached && options_.may_be_short) return std::move(*brief);
    if (!options_.may_be_short) return measure(i, cache, options_.time);
    if (cached) return collect(i, cache, std::move(*cached));
    if (auto derived = cache.derive(kind)) return site_profile(std::move(*derived), true);
    // Whether a lossy codec may be used depends on measured results, and so does the size of an entropy-coded cut.
    if (has_entropy_coded_cut(loaded_.chain) ||
        std::ranges::any_of(options_.codecs, [](const std::string& codec) { return codec != "raw"; }))
      return measure(i, cache, options_.time);
    return measure(i, cache, kShortProfileTime);
  }

  Result<Peer::Measured> begin(std::size_t i, const wire::MeasureModel& question, Nanos time) {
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

  Error defer(std::size_t i) {
    found_[i].is_deferred = true;
    return {ErrorCode::kDeadlineExceeded, fmt::format("the model has not reached node '{}' yet", node(i).name)};
  }

  // The node keeps what has arrived when the time is over.
  Status upload(std::size_t i, const ModelFiles& files) {
    const CancelToken over;
    const auto interrupted = cancel_.watch([&] { over.cancel(); });
    ThreadPool timer(1);
    if (const auto most = options_.upload_time_max.find(nodes_[i]); most != options_.upload_time_max.end())
      (void)timer.post([&] { over.cancel(); }, deadline_in(std::chrono::duration_cast<Nanos>(most->second)));
    const HubOrigin* const origin = hub_origin_of(loaded_.model);
    for (const auto& [hash, file] : files.contents)
      if (Status sent = client_.push(nodes_[i], hash, file.bytes, over, {}, is_direct_[i] != 0, file.tensors, origin); !sent)
        return over.cancelled() && !cancel_.cancelled() ? defer(i) : sent;
    return {};
  }

  Result<Peer::Measured> start(std::size_t i, Millis time) {
    if (const auto most = options_.upload_time_max.find(nodes_[i]);
        most != options_.upload_time_max.end() && most->second == Millis(0))
      return defer(i);
    // Only now: most calls find all profiles cached, or the node offline.
    std::call_once(files_read_, [&] { files_ = model_files(arguments_, loaded_); });
    if (!files_) return files_.error();
    return start(i, *files_, time);
  }

  Result<Peer::Measured> start(std::size_t i, const ModelFiles& files, Millis time) {
    TIDELINE_CHECK_OK(upload(i, files));
    wire::MeasureModel question = files.question;
    question.codecs = codecs_to_measure(options_.codecs);
    question.time_ms = static_cast<std::uint32_t>(std::clamp<double>(time.count(), 1, wire::kMeasureTimeMsMax));
    return begin(i, question, kNextWord);
  }

  Result<SiteProfile> measure(std::size_t i, const ProfileCache& cache, Millis time) {
    say(i, 0);
    TIDELINE_TRY(Peer::Measured part, start(i, time));
    auto whole = finish(i, cache, std::move(part), time <= kShortProfileTime);
    if (!whole && is_out_of_memory(whole.error())) return measure_in_pieces(i, cache);
    if (whole || arguments_.values.empty() || whole.error().code == ErrorCode::kCancelled || is_offline(whole.error()))
      return whole;
    return with_fix(whole.error(), "nodes measure synthetic inputs, so put any setting that the model needs under `constants`");
  }

  Result<SiteProfile> measure_in_pieces(std::size_t i, const ProfileCache& cache) {
    say(i, 0);
    const auto on_node = [&](const ModelFiles& files) -> Result<Profile> {
      TIDELINE_TRY(Peer::Measured part, start(i, files, kShortProfileTime));
      TIDELINE_TRY(const std::string text, fetch(i, std::move(part), kAskAgainShort));
      return parse_profile(text, node(i).name);
    };
    const auto finer = [&]() -> Result<Profile> {
      constexpr std::uint32_t kFinerCutWidth = 4;
      ModelArguments wider = arguments_;
      wider.cut_width = kFinerCutWidth;
      wider.known_chains.clear();
      TIDELINE_TRY(const LoadedModel model, load_camera_model(wider, {.cancel = cancel_}));
      return PieceProfiler(wider, model, cancel_).measure(memory_of(i), on_node);
    };
    TIDELINE_TRY(Profile profile, pieces_.measure(memory_of(i), on_node, finer));
    add_reach(loaded_, profile);
    TIDELINE_TRY(ProfileCache::Entry entry, cache.store(kinds_[i], profile, options_.anew));
    return site_profile(std::move(entry), true);
  }

  // The full profile if the node has finished it. Otherwise the node goes on measuring, and the short one serves.
  Result<SiteProfile> collect(std::size_t i, const ProfileCache& cache, ProfileCache::Entry brief) {
    if (auto part = start(i, options_.time); part && part->piece.bytes > 0)
      if (auto full = finish(i, cache, std::move(*part), false)) return full;
    return site_profile(std::move(brief), false);
  }

  // A synthetic sample changes hashes: the chain's covers sizes such as the number of boxes, and the model's covers the values
  // that replace defaults. So does a chain that has kept the hash of its fixed sizes (models/model/open_chain.h).
  void identify_with_model(Profile& profile) const {
    if (profile.structure_sha256 != loaded_.chain.structure_sha256) return;
    if (profile.model_sha256 != loaded_.model.sha256() && replaced_defaults(loaded_.model.graph(), arguments_).empty()) return;
    profile.model_sha256 = loaded_.model.sha256();
    profile.chain_sha256 = loaded_.chain.sha256;
    for (ExitProfile& measured : profile.exits) {
      const auto identify = [&](const Chain& chain) {
        if (chain.exit && chain.exit->output == measured.output && chain.structure_sha256 == measured.structure_sha256)
          measured.chain_sha256 = chain.sha256;
      };
      for (const LoadedExit& exit : loaded_.exits) identify(exit.chain);
      for (const LoadedGate& gate : loaded_.exit_gates) identify(gate.chain);
    }
  }

  Result<SiteProfile> finish(std::size_t i, const ProfileCache& cache, Peer::Measured part, bool is_short) {
    TIDELINE_TRY(const std::string text, fetch(i, std::move(part), is_short ? kAskAgainShort : kAskAgain));
    auto profile = parse_profile(text, node(i).name);
    if (profile) identify_with_model(*profile);
    if (!profile || !cache.is_of_model(*profile))
      return Error{ErrorCode::kCorrupt,
                   fmt::format("node '{}' profiled a different model than {}{}", node(i).name, loaded_.model.graph().name,
                               profile ? "" : ": " + profile.error().message),
                   ErrorReason::kBadReply, node(i).name};
    add_reach(loaded_, *profile);
    profile->is_short = is_short;
    TIDELINE_TRY(const std::vector<Tensor> synthetic, profiled_sample(arguments_, loaded_));
    TIDELINE_CHECK_OK(effect_.apply(synthetic, *profile));
    if (const auto cached = profile->speeds ? cache.find(kinds_[i]) : std::nullopt)
      if (const auto stored = read_profile_file(cached->file); stored && stored->speeds && !options_.anew)
        profile->speeds = updated(*stored->speeds, *profile->speeds);
    if (auto kept = short_if_distorted(i, cache, *profile)) return std::move(*kept);
    TIDELINE_TRY(ProfileCache::Entry entry, cache.store(kinds_[i], *profile, options_.anew));
    return site_profile(std::move(entry), true);
  }

  // The cached short profile, if it shows that the node's load has distorted `measured`.
  std::optional<SiteProfile> short_if_distorted(std::size_t i, const ProfileCache& cache, const Profile& measured) const {
    if (measured.is_short || options_.anew || !is_timed_by_wall_clock(measured)) return std::nullopt;
    std::optional<ProfileCache::Entry> cached = cache.find(kinds_[i]);
    if (!cached || !cached->is_short) return std::nullopt;
    const auto brief = read_profile_file(cached->file);
    if (!brief || !is_distorted_by_load(measured, *brief)) return std::nullopt;
    SiteProfile kept = site_profile(std::move(*cached), false);
    kept.is_distorted = true;
    kept.note =
        fmt::format("node '{}' was too busy for a full profile of {} ({:.1f} ms instead of {:.1f}): keeping the short one",
                    node(i).name, printable(loaded_.model.graph().name), measured.whole.count(), brief->whole.count());
    return kept;
  }

  Result<std::string> fetch(std::size_t i, Peer::Measured part, std::chrono::milliseconds period,
                            SteadyTime until = SteadyTime::max()) {
    std::string text;
    while (part.piece.bytes == 0 || text.size() < part.piece.bytes) {
      if (part.piece.bytes == 0) {
        say(i, static_cast<int>(part.piece.done_ppm / (limits::kShareMax / 100)));
        if (std::chrono::steady_clock::now() > until) return Error{ErrorCode::kDeadlineExceeded, "the node is too busy"};
        if (cancel_.wait_for(period)) return Error{ErrorCode::kCancelled, "interrupted"};
      }
      TIDELINE_TRY(part, go_on(i, {.number = part.piece.number, .offset = text.size()}));
      if (part.piece.offset != text.size() || (part.piece.bytes > 0 && part.bytes.empty()))
        return Error{ErrorCode::kCorrupt, fmt::format("node '{}' sent its profile out of order", node(i).name),
                     ErrorReason::kBadReply, node(i).name};
      text.append(reinterpret_cast<const char*>(part.bytes.data()), part.bytes.size());
    }
    return text;
  }

  // Of a node that cannot be asked, the newest profile that it has given; otherwise why there is none and what to do.
  Result<SiteProfile> last_known(std::size_t i, const ProfileCache& cache, const Error& why) {
    if (why.code == ErrorCode::kCancelled) return why;
    const bool has_other_version = why.reason == ErrorReason::kOtherVersion;
    const bool is_denied = is_denial(why.code);
    std::optional<ProfileCache::Entry> cached = options_.anew ? std::nullopt : cache.find("");
    if (!cached && !options_.anew) cached = cache.derive("");
    if (cached) {
      SiteProfile found = site_profile(std::move(*cached), false);
      const std::string failure = has_other_version
                                      ? why.message
                                      : fmt::format("node '{}' {}", node(i).name, is_denied ? "denies access" : "is unreachable");
      found.note = fmt::format("{}: using its last profile{}", failure, found.is_short ? ", which is a short one" : "");
      return found;
    }
    if (has_other_version) return why;
    if (is_denied) return with_context(why, fmt::format("no access to node '{}'", node(i).name));
    const std::string by_hand = fmt::format(
        "run `tideline profile {} --out FILE` on it and pass the file with --profile {}=FILE, or in a fleet with profiles: {{{}: "
        "FILE}}",
        std::filesystem::path(arguments_.model).filename().string(), node(i).name, node(i).name);
    const std::string missing = fmt::format("there is no profile of {} for node '{}'", loaded_.model.graph().name, node(i).name);
    if (why.code == ErrorCode::kUnsupported || why.code == ErrorCode::kCorrupt)
      return with_fix(with_context(why, missing), by_hand);
    Error error = with_node(why, node(i).name);
    error.cause = cause_of(why);
    error.fix = "start it, or " + by_hand;
    error.message = fmt::format("{}, which is unreachable: {} ({})", missing, error.fix, why.message);
    return error;
  }

  const Cluster& cluster_;
  const std::vector<std::size_t>& nodes_;
  const ModelArguments& arguments_;
  const LoadedModel& loaded_;
  const SiteProfileOptions& options_;
  const CancelToken& cancel_;
  ClusterClient client_;
  PieceProfiler pieces_{arguments_, loaded_, cancel_};
  SampleEffect effect_{loaded_, codecs_to_measure(options_.codecs).empty() ? kCodecAnswersShare* options_.time : Millis(-1),
                       cancel_};
  std::once_flag files_read_;
  Result<ModelFiles> files_ = ModelFiles{};
  std::vector<std::vector<std::size_t>> hosts_;  // places in `nodes`
  std::vector<char> is_direct_;                  // each written by one thread; so are those of the next four
  std::vector<char> is_silent_;
  std::vector<std::string> kinds_;
  std::vector<int> cores_;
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
  if (arguments.model == "-" || arguments.config == "-")
    return Error{ErrorCode::kUnsupported, "standard input can be read only once and cannot be sent to nodes"};
  return Asking(cluster, nodes, arguments, loaded, transport, options, control.cancel).run(control);
}

Result<std::vector<SiteProfile>> local_profiles(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                                const LoadedModel& loaded, const SiteProfileOptions& options,
                                                const Control& control) {
  std::vector<std::string> codecs = codecs_to_measure(options.codecs);
  if (codecs.empty()) codecs = measured_codecs();
  std::map<std::pair<int, std::string>, SiteProfile> by_kind;
  std::vector<SiteProfile> all;
  for (const std::size_t node : nodes) {
    const int threads = cluster.nodes[node].threads;
    const auto [known, is_first] = by_kind.try_emplace({threads, cluster.nodes[node].device});
    SiteProfile& found = known->second;
    if (is_first) {
      TIDELINE_TRY(const auto engine, make_engine({}, cluster.nodes[node].device));
      const std::string kind = kind_of(machine_kind(), static_cast<std::uint32_t>(threads), engine->version());
      const ProfileCache cache(options.folder, loaded, "", options.codecs);
      std::optional<ProfileCache::Entry> cached = options.anew ? std::nullopt : cache.find(kind);
      const bool is_new = !cached || cached->is_short;
      std::optional<SiteProfile> inherited;
      if (is_new) {
        const auto measure_briefly = [&] { return measure_here(loaded, cluster.nodes[node], kShortProfileTime, {}, control); };
        TIDELINE_TRY(inherited, profile_of_graph(cache, kind, options, measure_briefly));
      }
      if (is_new && !inherited) {
        TIDELINE_TRY(const Profile profile, measure_here(loaded, cluster.nodes[node], options.time, codecs, control));
        TIDELINE_TRY(cached, cache.store(kind, profile, options.anew));
      }
      found = inherited ? std::move(*inherited) : site_profile(std::move(*cached), is_new);
    }
    all.push_back(found);
  }
  return all;
}

}  // namespace tideline
