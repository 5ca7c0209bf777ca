#include "train/session/conduct.h"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <numeric>
#include <utility>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/process.h"
#include "core/platform/writable.h"
#include "models/data/class_folders.h"
#include "models/data/model_files.h"
#include "net/access/node_access.h"
#include "net/trust/credentials.h"
#include "planning/cluster/cluster.h"
#include "planning/cluster/monthly_budget.h"
#include "train/engine/net_graph.h"
#include "train/files/model_job.h"
#include "train/files/result_files.h"
#include "train/hire/hire.h"
#include "train/hire/paced.h"
#include "train/job/column_rules.h"
#include "train/job/job_data.h"
#include "train/learn/net_blocks.h"
#include "train/learn/net_learner.h"
#include "train/protocol/members.h"
#include "train/report/report.h"
#include "train/run/stage_memory.h"

namespace tideline::train {
namespace {

void tell(const RunControl& control, const std::string& text) {
  if (control.note) control.note(text);
}

// How long a process that was started anew is listened to at a time.
constexpr std::chrono::milliseconds kGlance{2};

// The processes that the workers live in; they end with this object. They begin as copies of this one, which has loaded its
// library already. One that ends is started anew when its workers are asked for, unless their links are emulated. Of the thread
// that made it: they die with that too.
class WorkerProcesses {
 public:
  // `places`: one for each worker, or none where nothing is emulated. REQUIRES: this process has no other threads yet.
  static Result<std::unique_ptr<WorkerProcesses>> start(const Job& job, std::vector<WorkerPlace> places,
                                                        const std::shared_ptr<trust::Credentials>& credentials,
                                                        const std::function<int(const ServeRequest&)>& serve,
                                                        const CancelToken& cancel) {
    std::unique_ptr<WorkerProcesses> all(new WorkerProcesses(job.train_data, std::move(places), cancel));
    if (credentials) TIDELINE_CHECK_OK(check_worker_credentials(*credentials));
    all->credentials_ = credentials;
    all->own_name_ = credentials ? credentials->identity().name : std::string();
    std::error_code unresolved;
    all->self_ = std::filesystem::canonical("/proc/self/exe", unresolved).string();
    if (unresolved) return Error{ErrorCode::kNotFound, "cannot find this program's executable in /proc"};
    const auto copy_one = [&](std::size_t first, std::size_t count) -> Status {
      // Credentials may be in use by the thread that renews them, which rules out a copy.
      if (credentials) {
        TIDELINE_TRY(Process process, all->start_one(first, count));
        all->homes_.push_back({std::move(process), first, count, {}});
        return {};
      }
      ServeRequest request{.data = all->data_, .first = first, .count = count};
      // Of data that all workers read one of them speaks.
      request.is_silent = first > 0 && all->data_.find("{worker}") == std::string::npos;
      for (std::size_t worker = first; worker < std::min(first + count, all->places_.size()); ++worker)
        request.places.push_back(to_word(all->places_[worker]));
      TIDELINE_TRY(Process process, Process::start_copy([&] { return serve(request); }, {.pipe_output = true}));
      all->homes_.push_back({std::move(process), first, count, {}});
      return {};
    };
    for (std::size_t p = 0, first = 0; p < job.processes; ++p) {
      const std::size_t end = job.workers * (p + 1) / job.processes;
      TIDELINE_CHECK_OK(copy_one(first, end - first));
      first = end;
    }
    if (!job.servers.name_space.empty()) return all;
    for (std::size_t s = 0; s < job.servers.count; ++s) TIDELINE_CHECK_OK(copy_one(job.workers + s, 1));
    return all;
  }
  ~WorkerProcesses() {
    for (Home& home : homes_) {
      home.process.signal(SIGTERM);
      home.process.signal(SIGCONT);
    }
    const SteadyTime until = deadline_in(std::chrono::seconds(3));
    for (Home& home : homes_)
      if (!home.process.wait(until)) home.process.end(std::chrono::milliseconds(0));
  }

  // Until all of them can be called.
  Status wait() {
    const SteadyTime deadline = deadline_in(limits::kTrainWorkerStart);
    for (Home& home : homes_)
      if (const Status up = listen_to(home, deadline); !up)
        return with_context(up.error(), fmt::format("worker {} did not start", home.first + home.addresses.size()));
    return {};
  }
  // Of all workers, and behind them the servers. REQUIRES: wait() was good.
  std::vector<Address> addresses() const {
    std::vector<Address> all;
    for (const Home& home : homes_) all.insert(all.end(), home.addresses.begin(), home.addresses.end());
    return all;
  }
  const std::vector<WorkerPlace>& places() const { return places_; }
  // In the certificate of all of them; empty on plain TCP.
  const std::string& name() const { return own_name_; }

  // Where a worker that is lost can be called now. Starts its process anew if that has ended, and does not wait for it.
  Result<Address> find_again(std::uint32_t worker) {
    const auto home = std::find_if(homes_.begin(), homes_.end(),
                                   [&](const Home& each) { return worker >= each.first && worker < each.first + each.count; });
    if (home == homes_.end()) return Error{ErrorCode::kNotFound, "there is no such worker"};
    if (home->process.ended()) {
      // It would listen elsewhere, where no link is emulated.
      if (!places_.empty()) return Error{ErrorCode::kUnsupported, "workers on emulated links are not restarted"};
      TIDELINE_TRY(home->process, start_one(home->first, home->count));
      home->addresses.clear();
    }
    TIDELINE_CHECK_OK(listen_to(*home, deadline_in(kGlance)));
    return home->addresses[worker - home->first];
  }

 private:
  struct Home {
    Process process;
    std::size_t first = 0;  // worker
    std::size_t count = 0;
    std::vector<Address> addresses;  // as many as it has said
  };
  WorkerProcesses(std::string data, std::vector<WorkerPlace> places, const CancelToken& cancel)
      : data_(std::move(data)), places_(std::move(places)), cancel_(cancel) {}

  // With a program that loads the library again: this process has threads by now.
  Result<Process> start_one(std::size_t first, std::size_t count) const {
    std::vector<std::string> words{
        self_, "worker", "--quiet", "--data", data_, "--first", std::to_string(first), "--count", std::to_string(count)};
    for (std::size_t worker = first; worker < std::min(first + count, places_.size()); ++worker)
      words.push_back("--place=" + to_word(places_[worker]));
    if (credentials_) words.insert(words.end(), {"--trust=" + credentials_->folder(), "--coordinator=" + own_name_});
    pass_on_log_level(words);
    return Process::start({.words = std::move(words), .pipe_output = true});
  }

  // Until it has said where all its workers listen: each line ends with an address.
  Status listen_to(Home& home, SteadyTime deadline) const {
    while (home.addresses.size() < home.count) {
      TIDELINE_TRY(const std::string line, home.process.read_line(deadline, cancel_));
      TIDELINE_TRY(const Address address, parse_address(std::string_view(line).substr(line.rfind(' ') + 1)));
      home.addresses.push_back(address);
    }
    return {};
  }

  const std::string data_;
  const std::vector<WorkerPlace> places_;
  const CancelToken cancel_;
  std::shared_ptr<trust::Credentials> credentials_;
  std::string own_name_;
  std::string self_;
  std::vector<Home> homes_;
};

// The workers and servers of a run: processes of this machine, or hired on the nodes of a cluster.
struct Workers {
  std::unique_ptr<WorkerProcesses> here;
  std::unique_ptr<Hired> elsewhere;
  std::unique_ptr<Hired> servers_elsewhere;
  std::unique_ptr<Transport> paced;  // to workers whose links are emulated
  std::vector<Address> addresses;
  std::vector<Address> servers;
  std::vector<std::string> nodes = {};  // of the workers, then of the servers
};

// Workers on one node share its memory equally. Empty without a cluster.
Result<std::vector<Bytes>> memory_of_workers(const Job& job, const RunRequest& request) {
  std::vector<Bytes> memory;
  if (request.cluster.empty() && request.emulate.empty()) return memory;
  TIDELINE_TRY(const Cluster cluster, load_cluster(request.cluster.empty() ? request.emulate : request.cluster));
  TIDELINE_TRY(const std::vector<NodeShare> shares, share_workers(cluster, job));
  for (const NodeShare& share : shares)
    for (std::uint32_t i = 0; i < share.count; ++i)
      memory.push_back(cluster.nodes[share.node].memory_bytes.value_or(UINT64_MAX) / share.count);
  return memory;
}

// Each worker holds the whole model, so that it can restore any other, but only the first runs all layers.
Status check_column_memory(const Job& job, NetModel& model, std::span<const Bytes> memory) {
  TIDELINE_TRY(std::vector<BlockForm> forms, block_forms(model));
  // Beyond a stage, a worker loads the whole model file and all-reduces its state. Measured: 4 to 8 more copies of the weights.
  constexpr Bytes kFurtherCopies = 8;
  Bytes further = 0;
  for (const BlockForm& form : forms) further += kFurtherCopies * sizeof(float) * count_of(form.parameters);
  for (std::size_t worker = 0; worker < memory.size(); ++worker) {
    const Bytes needed = further + StageMemory(job, forms).of({0, static_cast<std::uint32_t>(forms.size())}, 1, 1);
    if (needed > memory[worker])
      return Error{ErrorCode::kInfeasible, fmt::format("column-parallel needs about {} of memory on worker {}, which has "
                                                       "{}: lower `batch`, or use a smaller model",
                                                       format_bytes(needed), worker, format_bytes(memory[worker]))};
    for (BlockForm& form : std::span(forms).subspan(least_first_blocks(forms))) form.held_bytes = 0;
  }
  return {};
}

// None where nothing is emulated.
Result<std::vector<WorkerPlace>> places_of(const Job& job, const RunRequest& request) {
  if (!request.is_emulated()) return std::vector<WorkerPlace>();
  if (!request.emulate.empty()) {
    TIDELINE_TRY(const Cluster cluster, load_cluster(request.emulate));
    return places_on(cluster, job);
  }
  WorkerPlace place{.slowdown = request.slowdown};
  if (!request.bandwidth.empty()) {
    TIDELINE_TRY(place.link.up_bytes_per_s, parse_bandwidth_bytes_per_s(request.bandwidth));
    place.link.down_bytes_per_s = place.link.up_bytes_per_s;
  }
  if (!request.bandwidth_back.empty()) {
    TIDELINE_TRY(place.link.down_bytes_per_s, parse_bandwidth_bytes_per_s(request.bandwidth_back));
  }
  if (!request.rtt.empty()) {
    TIDELINE_TRY(const Millis rtt, parse_duration(request.rtt));
    place.link.round_trip = std::chrono::duration_cast<Nanos>(rtt);
  }
  return std::vector<WorkerPlace>(job.workers, place);
}

// `here`: their processes, unless they are on nodes.
Result<Workers> find_workers(const Job& job, const RunRequest& request, Transport& transport,
                             std::unique_ptr<WorkerProcesses> here, const RunControl& control) {
  Workers workers{.here = std::move(here)};
  if (workers.here) {
    TIDELINE_CHECK_OK(workers.here->wait());
    const std::vector<WorkerPlace>& places = workers.here->places();
    std::vector<std::pair<Address, LinkShape>> links;
    workers.addresses = workers.here->addresses();
    workers.nodes.assign(workers.addresses.size(), workers.here->name());
    const auto first_server = workers.addresses.begin() + static_cast<std::ptrdiff_t>(job.workers);
    workers.servers.assign(first_server, workers.addresses.end());
    workers.addresses.erase(first_server, workers.addresses.end());
    for (std::size_t i = 0; i < places.size(); ++i) links.emplace_back(workers.addresses[i], places[i].link);
    if (!places.empty()) workers.paced = make_paced_transport(transport, links);
    return workers;
  }
  TIDELINE_TRY(const Cluster cluster, load_cluster(request.cluster));
  TIDELINE_CHECK_OK(check_no_monthly_budget(cluster));
  TIDELINE_TRY(workers.elsewhere, hire_workers(transport, cluster, job, control.cancel));
  workers.addresses = workers.elsewhere->addresses();
  workers.nodes = workers.elsewhere->nodes();
  std::vector<std::string> places = workers.elsewhere->places();
  if (job.servers.count > 0 && job.servers.name_space.empty()) {
    TIDELINE_TRY(workers.servers_elsewhere, hire_servers(transport, cluster, job, control.cancel));
    workers.servers = workers.servers_elsewhere->addresses();
    std::ranges::copy(workers.servers_elsewhere->nodes(), std::back_inserter(workers.nodes));
    places.insert(places.end(), workers.servers_elsewhere->places().begin(), workers.servers_elsewhere->places().end());
  }
  for (const std::string& place : places) tell(control, place);
  return workers;
}

Status add_running_servers(const Job& job, bool has_trust, Workers& workers) {
  for (const std::string& text : job.servers.addresses) {
    TIDELINE_TRY(const MemberAddress server, parse_member_address(text));
    if (server.node.empty() && has_trust)
      return Error{ErrorCode::kInvalidArgument, fmt::format("server '{}': write NAME@HOST:PORT with --trust", text)};
    workers.servers.push_back(server.address);
    workers.nodes.push_back(server.node);
  }
  return {};
}

struct TrainedWeights {
  const std::string& onnx;
  std::vector<std::string> inputs;  // the files that they were made from
  Note note;
};

// An earlier run's copy of model.yaml would describe the new weights wrongly.
void remove_config_copy(const std::string& folder) {
  const auto copy = read_file(folder + "/trained.yaml", limits::kYamlFileBytesMax);
  const auto original = read_file(folder + "/model.yaml", limits::kYamlFileBytesMax);
  if (std::error_code ignored; copy && original && *copy == *original) std::filesystem::remove(folder + "/trained.yaml", ignored);
}

// The weights and all else that a run has come to, into a folder.
Status write_files(const std::string& folder, const TrainedWeights& weights, const std::string& weights_sha256, TrainedRun& run) {
  run.model = folder + "/trained.onnx";
  nlohmann::json final = run.served.regression ? regression_json(*run.served.regression) : nlohmann::json::object();
  if (run.served.anomaly) final["anomaly"] = anomaly_json(*run.served.anomaly);
  run.json = write_report(run.job, run.report, run.model, weights_sha256,
                          final.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), run.outcome);
  const std::vector<RoundRecord>& rounds = run.report.rounds;
  // Commands would guess the preprocessing of a classifier of images that has no YAML of its own name.
  const std::string config = run.job.input && !run.job.target.is_regression() ? run.served.config : "";
  if (config.empty()) remove_config_copy(folder);
  TIDELINE_CHECK_OK(write_result({folder + "/trained", weights.onnx, config, weights.inputs}, weights.note));
  if (!run.served.onnx.empty())
    TIDELINE_CHECK_OK(write_result({folder + "/model", run.served.onnx, run.served.config, weights.inputs}, weights.note));
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/report.json", run.json + "\n"));
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/rounds.csv", round_table(rounds, true, epsilons_of(run.job, rounds)).csv()));
  for (const auto& [name, svg] : accuracy_figures({{"this run", rounds}}))
    TIDELINE_CHECK_OK(write_file_atomic(folder + "/" + name, svg));
  return {};
}

// Into `wanted`; where that cannot be, into a new folder at the first of these places that takes it.
Status save(const std::string& wanted, const std::vector<std::string>& elsewhere, const TrainedWeights& weights,
            TrainedRun& run) {
  const auto numbers = std::as_bytes(std::span(run.report.model));
  const std::string hash = sha256({reinterpret_cast<const char*>(numbers.data()), numbers.size()}).hex();
  const Status written = write_files(wanted, weights, hash, run);
  if (written) return {};
  for (const std::string& place : elsewhere) {
    std::string folder = place + "/tideline-trained-XXXXXX";
    if (place.empty() || ::mkdtemp(folder.data()) == nullptr) continue;
    if (write_files(folder, weights, hash, run)) {
      run.not_in_out = {written.error().code,
                        fmt::format("{}; the trained model is in {} instead", written.error().message, folder)};
      return {};
    }
    std::error_code ignored;
    std::filesystem::remove_all(folder, ignored);
  }
  return written.error();
}

// The model as workers are sent it: with the output that is trained as its first one.
Result<std::string> model_of_workers(const Job& job, const std::string& file, const RunControl& control) {
  TIDELINE_TRY(const std::vector<std::string> outputs, output_names(file, job.model));
  if (job.output.empty() && outputs.size() > 1 + job.exits.size())
    tell(control,
         fmt::format("the model has {} outputs, and the first one is trained: {}; name another one as `output` in the job",
                     outputs.size(), printable(fmt::format("{}", fmt::join(outputs, ", ")), 400)));
  if (job.output.empty() || outputs.empty() || outputs.front() == job.output) return file;
  return with_first_output(file, job.output);
}

// Whether the model tells so many classes apart; the test data get their numbers.
Status take_classes(const Job& job, NetModel& model, const std::vector<std::string>& classes, DataSet& test,
                    const RunControl& control) {
  TIDELINE_TRY(const std::size_t known, model.classes());
  std::vector<std::string_view> names;
  for (const std::string& name : classes) names.emplace_back(name);
  const std::string all = printable(fmt::format("{}", fmt::join(names, ", ")), 400);
  if (classes.size() > known)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has {} classes, but there are {} {}: {}", printable(job.model), known, classes.size(),
                             job.recordings ? "in the recordings" : "image folders", all)};
  if (classes.size() < known)
    tell(control, fmt::format("the model has {} classes and the data has {}, in this order: {}; set `classes` in the job to "
                              "change the order",
                              known, classes.size(), all));
  return test.size() == 0 ? Status() : renumber(test, classes);
}

// A run whose weights cannot be prepared for serving still saves them.
void prepare_serving(NetModel& model, const OwnConfig& own, const std::string& trained, const DataSet& test,
                     const RunControl& control, TrainedRun& run) {
  const Job& job = run.job;
  const auto make = [&]() -> Result<ServedFiles> {
    TIDELINE_TRY(const std::size_t width, model.classes());
    return make_served_files(job, own, job.output.empty() ? trained : with_first_output(trained, job.output), width, test,
                             run.report);
  };
  auto files = make();
  if (files) run.served = std::move(*files);
  if (!files) tell(control, "model.onnx and model.yaml are not written: " + files.error().message);
  for (const std::string& note : run.served.notes) tell(control, note);
}

// A checkpoint does not hold the initial weights, and an interrupted run also writes its result.
void note_replaced_start(const Job& job, const std::string& out, const RunControl& control) {
  for (const char* result : {"/model.onnx", "/trained.onnx"})
    if (std::error_code ignored; !job.starts_random && std::filesystem::equivalent(job.model, out + result, ignored))
      tell(control, fmt::format("each run replaces {}, so 'before training' refers to the last saved result, not to round 0",
                                printable(job.model, 400)));
}

// Evaluates the rounds on the test data, and finds out whether the run has helped. Without test data it asks the workers.
class Examiner {
 public:
  // All must outlive this.
  Examiner(const Job& job, NetModel& model, const DataSet& test, TrainOptions& options)
      : model_(model), test_(test), options_(options) {
    if (test.size() > 0) {
      options.evaluate = [this](std::span<const float> numbers) -> Result<Evaluated> {
        TIDELINE_TRY(last_, model_.evaluate(numbers, test_));
        return *last_;
      };
    } else if (has_central_rounds(job) && !job.privacy && !job.teacher && !job.target.is_regression()) {
      options.on_summaries = [this](const std::vector<Summary>& summaries) {
        at_start_ = summaries;
        return Status();
      };
    }
  }

  std::optional<Outcome> outcome(const TrainReport& report) const {
    if (!last_) return outcome_on_workers(at_start_, report.summaries);
    const auto before = model_.evaluate(options_.model, test_, options_.cancel);
    return before ? std::optional(Outcome{*before, *last_, test_.size()}) : std::nullopt;
  }

 private:
  NetModel& model_;
  const DataSet& test_;
  const TrainOptions& options_;
  std::optional<Evaluated> last_;
  std::vector<Summary> at_start_;
};

}  // namespace

Result<TrainedRun> conduct(const RunRequest& request, const RunControl& control) {
  if (request.job.empty()) return Error{ErrorCode::kInvalidArgument, "give a job file"};
  TrainedRun run;
  Job& job = run.job;
  const WorkersAre where = request.cluster.empty() ? WorkersAre::kHere : WorkersAre::kOnNodes;
  const Note note = [&](const std::string& text) { tell(control, text); };
  TIDELINE_TRY(ModelJob loaded,
               load_model_job(request.job,
                              {.where = where, .resume = request.resume, .control = {.cancel = control.cancel}, .note = note}));
  job = std::move(loaded.job);
  if (request.cluster.empty() && request.emulate.empty() && !job.nodes.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: its workers are nodes ({}, ..): give their cluster file with --cluster", printable(request.job),
                             job.nodes.front())};
  TIDELINE_TRY(const std::string file, read_whole_model(job.model));
  // Before hours have gone by, not after. The weights are written twice.
  TIDELINE_CHECK_OK(check_writable(request.out, 2 * file.size()));
  std::unique_ptr<WorkerProcesses> here;
  if (request.cluster.empty()) {
    TIDELINE_TRY(std::vector<WorkerPlace> places, places_of(job, request));
    TIDELINE_TRY(here, WorkerProcesses::start(job, std::move(places), request.access.credentials, control.serve, control.cancel));
  }
  if (control.on_copied) control.on_copied();
  TIDELINE_TRY(const std::string for_workers, model_of_workers(job, file, control));
  std::optional<Job> resumed;
  if (request.resume) {
    TIDELINE_TRY(resumed, parse_job(loaded.checkpoint->job, "the checkpoint's job"));
  }
  const bool follows_labels = job.classes.empty() && !resumed;
  TIDELINE_CHECK_OK(complete_job(job, where, resumed ? &*resumed : nullptr, control.note));
  if (job.noise && job.noise->clip == 0 && resumed && resumed->noise) job.noise->clip = resumed->noise->clip;
  TIDELINE_TRY(const auto model, NetModel::load_for(job, file, job.model));
  if (job.starts_random) model->draw_weights(job.seed);
  std::vector<BlockForm> blocks;
  if (find_strategy_form(job.strategy.name)->has_stages) {
    TIDELINE_TRY(blocks, block_forms(*model));
  }
  TIDELINE_TRY(const std::vector<Bytes> memory, memory_of_workers(job, request));
  if (divides_columns(job) && !memory.empty()) TIDELINE_CHECK_OK(check_column_memory(job, *model, memory));
  DataSet test;
  if (!job.test_data.empty()) {
    TIDELINE_TRY(test, read_job_data(job, job.test_data, model->sample_form().shape));
    for (const std::string& text : test.notes) note("the test data: " + text);
    if (job.noise && job.noise->clip == 0) {
      TIDELINE_TRY(job.noise->clip, model->measure_clip(test));
      tell(control, fmt::format("the noise clips at {:g}, the median norm of the test data's features", job.noise->clip));
    }
    std::vector<std::uint32_t> rows(test.size());
    std::iota(rows.begin(), rows.end(), 0U);
    if (job.recordings && !job.classes.empty()) TIDELINE_CHECK_OK(take_classes(job, *model, job.classes, test, {}));
    if (const Status fits = model->fits(test, rows); !fits) return with_context(fits.error(), "the test data");
  }
  // Of a model in stages each worker is sent the weights of its own blocks, round by round.
  std::string sent = for_workers;
  if (!blocks.empty()) {
    TIDELINE_TRY(sent, without_weights(for_workers, job.model));
  }
  if (job.teacher) {
    TIDELINE_TRY(const std::string teacher, read_whole_model(job.teacher->model));
    sent = pack_files({.model = for_workers, .teacher = teacher});
    if (sent.size() > limits::kTrainModelBytesMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("model and teacher are {} together; at most {} are sent to workers", format_bytes(sent.size()),
                               format_bytes(limits::kTrainModelBytesMax))};
  }
  const auto transport = make_node_transport(request.access);
  TIDELINE_TRY(Workers workers, find_workers(job, request, *transport, std::move(here), control));
  TIDELINE_CHECK_OK(add_running_servers(job, request.access.credentials != nullptr, workers));

  TrainOptions options{.transport = workers.paced ? *workers.paced : *transport,
                       .workers = workers.addresses,
                       .servers = workers.servers,
                       .model_file = sent,
                       .model = model->numbers(),
                       .size = model->size(),
                       .cancel = control.cancel};
  options.blocks = std::move(blocks);
  options.memory = memory;
  if (workers.elsewhere) options.absent = workers.elsewhere->absent();
  options.nodes = workers.nodes;
  options.find_again = [&](std::uint32_t worker) {
    return workers.here ? workers.here->find_again(worker) : workers.elsewhere->find_again(worker);
  };
  options.classes = test.classes;
  options.on_classes = [&](std::vector<std::string>& classes) {
    if (const auto width = model->classes(); follows_labels && width && *width == loaded.own.labels.size())
      classes = classes_in_model_order(classes, loaded.own.labels);
    job.classes = classes;  // for the report
    return take_classes(job, *model, classes, test, control);
  };
  options.resume = std::move(loaded.checkpoint);
  Examiner examiner(job, *model, test, options);
  options.on_start = [&](std::uint64_t rounds) {
    if (control.on_start) control.on_start(options.resume ? options.resume->round : 0, rounds);
  };
  options.on_round = control.on_round;
  options.on_news = control.note;
  TIDELINE_TRY(run.report, run_training(job, options));
  run.outcome = examiner.outcome(run.report);
  if (run.outcome && request.resume) note_replaced_start(job, request.out, control);

  TIDELINE_TRY(const std::string trained, model->file_with(run.report.model));
  prepare_serving(*model, loaded.own, trained, test, control, run);
  std::error_code ignored;
  const std::string beside = std::filesystem::absolute(request.job, ignored).parent_path().string();
  const std::string temporary = std::filesystem::temp_directory_path(ignored).string();
  const TrainedWeights weights{trained, {job.model, loaded.own.file, request.job, job.teacher ? job.teacher->model : ""}, note};
  TIDELINE_CHECK_OK(save(request.out, {job.checkpoint_folder, beside, ".", temporary}, weights, run));
  return run;
}

}  // namespace tideline::train
