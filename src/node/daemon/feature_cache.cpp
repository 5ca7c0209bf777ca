#include "node/daemon/feature_cache.h"

#include <utility>

#include "core/codec/codec.h"
#include "models/gates/checked_share.h"
#include "models/gates/result_age.h"

namespace tideline {
namespace {

// Of an entry, beside its answer.
constexpr Bytes kEntryBytes = 256;

std::vector<TensorView> views_of(const TensorSet& tensors) {
  std::vector<TensorView> views;
  for (std::size_t i = 0; i < tensors.size(); ++i) views.push_back({&tensors.about[i].spec, tensors.bytes[i]});
  return views;
}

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

FeatureCache::FeatureCache(const wire::StageCache& told, std::shared_ptr<void> room)
    : told_(told),
      room_(std::move(room)),
      answers_(told.size, told.distance, static_cast<Eviction>(told.eviction), max_age_or_default(told.max_age_ms)) {}

Bytes FeatureCache::bytes_each(const wire::StageCache& told) { return told.answer_bytes + kEntryBytes; }

FeatureCache::Visit FeatureCache::find(const std::shared_ptr<FeatureCache>& cache, const TensorSet& features,
                                       std::uint64_t geometry, SteadyTime now) {
  const std::vector<TensorView> views = views_of(features);
  const bool is_exact = cache->told_.distance == 0;
  Visit visit{.cache = cache, .key = is_exact ? exact_key(views) : similar_key(views), .time = now};
  if (!is_exact && !is_classification(static_cast<SameBy>(cache->told_.same_by))) visit.scope = scope_of(views, geometry);
  const MutexLock lock(cache->mutex_);
  if (const auto hit = cache->answers_.find(visit.key, visit.scope, now)) {
    visit.known = *hit->answer;
    visit.age = hit->age;
    visit.is_checked = is_checked(++cache->hits_, cache->told_.check);
  }
  return visit;
}

wire::CacheWord FeatureCache::hit_word(const Visit& visit) const {
  wire::CacheWord word{.cache = told_.number};
  if (told_.max_age_ms > 0) word.age_ms = whole_ms(visit.age);
  return word;
}

std::optional<wire::CacheWord> FeatureCache::learn(const Visit& visit, const TensorSet& answer, std::uint8_t ending,
                                                   std::optional<Millis> age) {
  FeatureCache& cache = *visit.cache;
  auto found = std::make_shared<Known>();
  found->ending = ending;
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
  if (answer.total_bytes() + answer.size() * wire::StageCache::kTensorBytes <= cache.told_.answer_bytes) {
    const MutexLock lock(cache.mutex_);
    cache.answers_.put(visit.key, visit.scope, visit.time - std::chrono::duration_cast<Nanos>(age.value_or(Millis(0))),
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
  return says_the_same({static_cast<SameBy>(told_.same_by), told_.classes}, left, right);
}

}  // namespace tideline
