#include "train/session/serve.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "models/data/class_folders.h"
#include "models/data/data_folder.h"
#include "models/data/model_files.h"
#include "net/access/node_access.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"
#include "train/hire/paced.h"
#include "train/job/column_rules.h"
#include "train/job/job_data.h"
#include "train/learn/column_learner.h"
#include "train/learn/net_learner.h"
#include "train/protocol/guarded.h"
#include "train/run/worker.h"
#include "train/session/teaching.h"
#include "train/strategy/slow_learner.h"
#include "train/transfer/head_learner.h"

namespace tideline::train {
namespace {

// The data of this process: read once, whatever the number of workers, and nothing but what the command line names.
class WorkerData {
 public:
  WorkerData(const ServeRequest& request, std::function<void(const std::string&)> note)
      : word_(request.data), root_(request.root), note_(request.is_silent ? nullptr : std::move(note)) {}

  // The class folders of a worker.
  Result<std::vector<std::string>> class_names(std::uint32_t worker) const {
    TIDELINE_TRY(const std::string where, place_of_worker(worker));
    return train::class_names(where);
  }

  Result<std::unique_ptr<Learner>> learner(const Job& job, std::uint32_t worker, const std::string& sent,
                                           const CancelToken& cancel) {
    if (job.new_head) {
      TIDELINE_TRY(const std::string where, place_of_worker(worker));
      return make_head_learner(job, sent, where, cancel);
    }
    ModelFiles files{.model = sent, .teacher = {}};
    if (job.teacher) {
      TIDELINE_TRY(files, unpack_files(sent));
    }
    const std::string& file = files.model;
    TIDELINE_TRY(auto model, NetModel::load_for(job, file, "model"));
    // Others have the samples: this one needs no data, and reads none.
    if (worker >= workers_with_samples(job)) return make_net_learner(std::move(model), nullptr, {});
    Job own = job;
    own.train_data = word_;
    // Only the first worker has the labels.
    if (divides_columns(job) && has_own_data(job) && worker > 0) own.target = {.kind = TargetKind::kInput};
    // The teacher gives all targets, so arrays need no y.npy.
    if (job.teacher && job.teacher->weight == 1 && job.target.is_regression() && !job.recordings)
      own.target = {.kind = TargetKind::kInput};
    TIDELINE_TRY(const auto data, read(data_of_worker(own, worker), own, model->sample_form().shape));
    if (divides_columns(job)) return make_column_learner(job, file, std::move(model), data);
    std::vector<std::uint32_t> rows(data->size());
    if (has_own_data(own)) {
      for (std::size_t i = 0; i < rows.size(); ++i) rows[i] = static_cast<std::uint32_t>(i);
    } else {
      TIDELINE_TRY(auto all, divide_job_data(job, *data));
      rows = std::move(all[worker]);
    }
    std::optional<Teaching> teaching;
    if (job.teacher) {
      TIDELINE_TRY(teaching, teach(job, files.teacher, *model, *data, rows));
    }
    return make_net_learner(std::move(model), data, std::move(rows), std::move(teaching));
  }

 private:
  Result<std::string> place_of(const std::string& word) const {
    return root_.empty() ? Result<std::string>(word) : data_inside(root_, word);
  }

  Result<std::string> place_of_worker(std::uint32_t worker) const {
    Job own;
    own.train_data = word_;
    return place_of(data_of_worker(own, worker));
  }

  // The runs of a process are one job's, so that the section is always the same.
  Result<std::shared_ptr<const DataSet>> read(const std::string& word, const Job& job,
                                              const std::vector<std::int64_t>& sample_shape) {
    const std::lock_guard lock(mutex_);
    if (data_ == nullptr || read_ != word || classes_ != job.classes) {
      TIDELINE_TRY(const std::string where, place_of(word));
      TIDELINE_TRY(DataSet data, read_job_data(job, where, sample_shape));
      for (const std::string& note : data.notes)
        if (note_) note_(fmt::format("{}: {}", printable(word, 400), note));
      data_ = std::make_shared<const DataSet>(std::move(data));
      read_ = word;
      classes_ = job.classes;
    }
    return data_;
  }

  const std::string word_;
  const std::string root_;
  const std::function<void(const std::string&)> note_;
  std::mutex mutex_;
  std::string read_;
  std::vector<std::string> classes_;
  std::shared_ptr<const DataSet> data_;
};

}  // namespace

Status check_worker_credentials(trust::Credentials& credentials) {
  const trust::Identity own = credentials.identity();
  if (own.role == trust::Role::kNode) return credentials.check();
  return Error{
      ErrorCode::kPermissionDenied,
      fmt::format(
          "workers on this machine need a certificate of role node, and '{}' has role {}; use --cluster to run them on nodes",
          own.name, trust::to_string(own.role))};
}

Status serve_workers(const ServeRequest& request, const ServeControl& control) {
  const auto& credentials = request.access.credentials;
  if (request.coordinator.empty() ? credentials != nullptr : !is_node_name(request.coordinator))
    return Error{ErrorCode::kInvalidArgument, "--coordinator must give the name in the coordinator's certificate"};
  if (credentials) TIDELINE_CHECK_OK(check_worker_credentials(*credentials));
  const auto transport = make_node_transport(request.access, {.connections_max = 4 * limits::kTrainWorkersMax});
  std::vector<std::unique_ptr<Listener>> listeners;
  for (std::size_t i = 0; i < request.count; ++i) {
    TIDELINE_TRY(auto listener, transport->listen({request.listen, 0}));
    control.on_listening(request.first + i, listener->address());
    listeners.push_back(std::move(listener));
  }
  WorkerData data(request, control.note);
  if (!request.places.empty() && request.places.size() != request.count)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} --place for {} workers", request.places.size(), request.count)};
  // What a worker sends to others leaves over its own link, whose far end is the coordinator's.
  std::vector<WorkerPlace> places(request.count);
  std::vector<std::unique_ptr<Transport>> links(request.count);
  for (std::size_t i = 0; i < request.places.size(); ++i) {
    TIDELINE_TRY(places[i], parse_place(request.places[i]));
    const LinkShape& link = places[i].link;
    links[i] = make_shaped_transport(*transport, {link.down_bytes_per_s, link.up_bytes_per_s, link.round_trip});
  }
  std::vector<Status> ended(request.count);
  const auto serve = [&](std::size_t i) -> Status {
    const auto make = [&](const Job& job, std::uint32_t worker, const std::string& file) -> Result<std::unique_ptr<Learner>> {
      TIDELINE_TRY(auto learner, data.learner(job, worker, file, control.cancel));
      if (places[i].slowdown > 1) return make_slow_learner(std::move(learner), places[i].slowdown);
      return learner;
    };
    return run_worker(
        {.transport = links[i] ? *links[i] : *transport,
         .listener = *listeners[i],
         .make_learner = make,
         .class_names = [&data, worker = static_cast<std::uint32_t>(request.first + i)] { return data.class_names(worker); },
         .cancel = control.cancel,
         .coordinator = request.coordinator.empty() ? std::string(trust::kCoordinator) : request.coordinator});
  };
  std::vector<std::thread> threads;
  // A thread that cannot be had ends those there are; none may be left running.
  const Status begun = guarded([&] {
    for (std::size_t i = 0; i < request.count; ++i)
      threads.emplace_back([&, i] {
        if (const Status thrown = guarded([&] { ended[i] = serve(i); }); !thrown) ended[i] = thrown;
      });
  });
  if (!begun) control.cancel.cancel();
  for (std::thread& thread : threads) thread.join();
  TIDELINE_CHECK_OK(begun);
  for (const Status& status : ended) {
    // Whoever started this process has ended it.
    if (!status && status.error().code == ErrorCode::kCancelled) continue;
    TIDELINE_CHECK_OK(status);
  }
  return {};
}

}  // namespace tideline::train
