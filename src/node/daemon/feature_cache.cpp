#include "node/daemon/feature_cache.h"

#include <utility>

#include "core/codec/codec.h"
#include "models/gates/checked_share.h"
#include "models/gates/result_age.h"
#include "models/output/agreement.h"

namespace tideline {
namespace {

// Of an entry, beside its answer: its key, its place in the index and in the orders of eviction.
constexpr Bytes kEntryBytes = 640;

std::vector<TensorView> views_of(const TensorSet& tensors) {
  std::vector<TensorView> views;
  for (std::size_t i = 0; i < tensors.size(); ++i) views.push_back({&tensors.about[i].spec, tensors.bytes[i]});
  return views;
}

SameRule rule_of(const wire::StageCache& told) { return {static_cast<SameBy>(told.same_by), told.classes}; }

// Similar features say nothing about the frame's size, nor about their own shapes where the model leaves those open.
std::uint64_t scope_of(const std::vector<TensorView>& features, std::uint64_t geometry) {
  constexpr std::uint64_t kPrime = 0x100000001b3;
  std::uint64_t scope = geometry;
  for (const TensorView& tensor : features)
    for (const std::int64_t dimension : tensor.spec->shape) scope = scope * kPrime + static_cast<std::uint64_t>(dimension);
  return scope;
}

}  // namespace

TensorSet FeatureCache::Known::tensors(const std::shared_ptr<const Known>& known) {
  TensorSet set;
  // Nobody writes into what leaves.
  const auto owner = std::const_pointer_cast<Known>(known);
  for (std::size_t i = 0; i < known->specs.size(); ++i)
    set.add(known->specs[i], known->bytes[i].span(), owner, known->encodings[i]);
  return set;
}

FeatureCache::Store::Store(const wire::StageCache& told, std::shared_ptr<void> room)
    : room_(std::move(room)),
      answer_bytes_(told.answer_bytes),
      answers_(told.size, told.distance, static_cast<Eviction>(told.eviction), max_age_or_default(told.max_age_ms)) {}

void FeatureCache::Store::drop_expired(SteadyTime now) {
  const MutexLock lock(mutex_);
  answers_.drop_expired(now);
}

std::size_t FeatureCache::Store::entries() const {
  const MutexLock lock(mutex_);
  return answers_.entries();
}

FeatureCache::FeatureCache(const wire::StageCache& told, std::shared_ptr<void> room)
    : told_(told), store_(std::make_shared<Store>(told, std::move(room))) {}

FeatureCache::FeatureCache(wire::StageCache told, std::shared_ptr<Store> store, Counters& counters)
    : told_(std::move(told)), store_(std::move(store)), counters_(&counters) {}

Bytes FeatureCache::bytes_each(const wire::StageCache& told) { return told.answer_bytes + kEntryBytes; }

FeatureCache::Visit FeatureCache::find(const std::shared_ptr<FeatureCache>& cache, const TensorSet& features,
                                       std::uint64_t geometry, SteadyTime now) {
  const std::vector<TensorView> views = views_of(features);
  const bool is_exact = cache->told_.distance == 0;
  Visit visit{.cache = cache, .key = is_exact ? exact_key(views) : similar_key(views), .time = now};
  const bool has_positions = !is_classification(rule_of(cache->told_).by);
  // Members of a shared cache may differ in the shapes that the model leaves open, such as the size of a batch.
  if (!is_exact && (has_positions || cache->told_.shared)) visit.scope = scope_of(views, has_positions ? geometry : 0);
  Store& store = *cache->store_;
  const MutexLock lock(store.mutex_);
  if (const auto hit = store.answers_.find(visit.key, visit.scope, now)) {
    visit.known = *hit->answer;
    visit.age = hit->age;
    visit.is_checked = is_checked(++cache->hits_, cache->told_.check);
  }
  cache->count(visit);
  return visit;
}

void FeatureCache::count(const Visit& visit) const {
  if (counters_ == nullptr) return;
  if (!visit.known)
    ++counters_->misses;
  else if (visit.is_checked)
    ++counters_->checked;
  else
    ++(is_of_another(*visit.known) ? counters_->shared_hits : counters_->own_hits);
}

wire::CacheWord FeatureCache::hit_word(const Visit& visit) const {
  wire::CacheWord word{.cache = told_.number, .is_shared = is_of_another(*visit.known)};
  if (told_.max_age_ms > 0) word.age_ms = whole_ms(visit.age);
  return word;
}

std::optional<wire::CacheWord> FeatureCache::learn(const Visit& visit, const TensorSet& answer, std::uint8_t ending,
                                                   std::optional<Millis> age, bool is_shared) {
  FeatureCache& cache = *visit.cache;
  auto found = std::make_shared<Known>();
  found->ending = ending;
  // The mark travels only with an age.
  found->is_shared = is_shared && cache.told_.max_age_ms > 0;
  if (cache.told_.shared) found->member = cache.told_.shared->member;
  for (std::size_t i = 0; i < answer.size(); ++i) {
    // Names do not travel with a result.
    found->specs.push_back({{}, answer.about[i].spec.dtype, answer.about[i].spec.shape});
    found->encodings.push_back(answer.about[i].encoding);
    found->bytes.push_back(Buffer::copy_of(answer.bytes[i]));
  }
  std::optional<wire::CacheWord> word;
  if (visit.known)
    word = {cache.told_.number,
            cache.is_right(*visit.known, *found) ? wire::CacheWord::What::kRight : wire::CacheWord::What::kWrong};
  Store& store = *cache.store_;
  if (answer.total_bytes() + answer.size() * wire::StageCache::kTensorBytes <= store.answer_bytes_) {
    const MutexLock lock(store.mutex_);
    store.answers_.put(visit.key, visit.scope, visit.time - std::chrono::duration_cast<Nanos>(age.value_or(Millis(0))),
                       std::move(found));
  }
  return word;
}

bool FeatureCache::is_right(const Known& known, const Known& found) const {
  const auto decoded = [](const Known& answer) {
    std::vector<Tensor> tensors;
    for (std::size_t i = 0; i < answer.specs.size(); ++i) {
      if (answer.encodings[i] == wire::Encoding::kRaw) {
        tensors.push_back({answer.specs[i], Buffer::copy_of(answer.bytes[i].span())});
        continue;
      }
      auto tensor = decode(answer.bytes[i].span(), answer.specs[i].name);
      if (tensor) tensors.push_back(std::move(*tensor));
    }
    return tensors;
  };
  const std::vector<Tensor> a = decoded(known);
  const std::vector<Tensor> b = decoded(found);
  std::vector<TensorView> left;
  std::vector<TensorView> right;
  for (const Tensor& tensor : a) left.push_back(view(tensor));
  for (const Tensor& tensor : b) right.push_back(view(tensor));
  return says_the_same(parts_of(rule_of(told_), left.size()), left, right);
}

}  // namespace tideline
