// Goal: the accountant says what is published, and a round bounds what one worker changes. Method: published figures; the
// defining integral by quadrature; neighbouring rounds under the same noise; the noise against the normal distribution.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "train/privacy/accountant.h"
#include "train/privacy/private_round.h"

namespace tideline::train {
namespace {

// The number of a table with two places, from the rounds that its epochs are.
double published(double q, double z, std::uint64_t rounds, Conversion conversion = Conversion::kMironov) {
  return Accountant(q, z, 1e-5, conversion).epsilon(rounds);
}

TEST(Accountant, SaysWhatIsPublished) {
  // TensorFlow Privacy's MNIST tutorial: batches of 256 of 60,000, (noise, epochs, epsilon) = (1.1, 60, 3.01), (1.3, 15, 1.19),
  // (0.7, 45, 7.10). The last one's best order is 3.9, which is no whole number: ours may be half a percent above.
  constexpr double kQ = 256.0 / 60'000;
  EXPECT_NEAR(published(kQ, 1.1, 14'063), 3.01, 0.005);
  EXPECT_NEAR(published(kQ, 1.3, 3'516), 1.19, 0.005);
  EXPECT_NEAR(published(kQ, 0.7, 10'547), 7.10, 0.0355);
  // Abadi et al. 2016, section 3: q = 0.01, sigma = 4, 10,000 steps: 1.26.
  EXPECT_NEAR(published(0.01, 4, 10'000), 1.26, 0.005);
  // Opacus' page: q = 0.01, sigma = 1, 300 steps, of the orders 2, 5, 10, 20 and 100 the best is 5, by the tighter
  // conversion: 2.39.
  const auto at = [](double alpha) {
    return 300 * sampled_gaussian_rdp(0.01, 1, static_cast<std::uint64_t>(alpha)) + std::log((alpha - 1) / alpha) -
           (std::log(1e-5) + std::log(alpha)) / (alpha - 1);
  };
  EXPECT_NEAR(at(5), 2.39, 0.005);
  EXPECT_GT(std::min(at(2), at(10)), at(5));
  EXPECT_LT(published(0.01, 1, 300, Conversion::kBalle), at(5));  // there are better orders
}

TEST(Accountant, IsTheIntegralThatDefinesIt) {
  for (const double q : {0.001, 0.1, 0.5, 0.99})
    for (const double z : {0.8, 2.0, 8.0})
      for (const std::uint64_t order : {2, 3, 7}) {
        // E over x of N(0, z^2) of ((1 - q) + q exp((2 x - 1) / (2 z^2)))^order.
        const double alpha = static_cast<double>(order), step = z / 500;
        double integral = 0;
        for (double x = -14 * z; x < 14 * z + alpha; x += step)
          integral += step * std::exp(-x * x / (2 * z * z) - 0.5 * std::log(2 * 3.14159265358979323846 * z * z) +
                                      alpha * std::log((1 - q) + q * std::exp((2 * x - 1) / (2 * z * z))));
        EXPECT_NEAR(sampled_gaussian_rdp(q, z, order), std::log(integral) / (alpha - 1), 1e-9) << q << " " << z << " " << order;
      }
  EXPECT_DOUBLE_EQ(sampled_gaussian_rdp(1, 2, 6), 6.0 / 8);
  EXPECT_NEAR(sampled_gaussian_rdp(1 - 1e-12, 2, 6), 6.0 / 8, 1e-9);
}

TEST(Accountant, MoreRoundsLessNoiseAndMoreWorkersCost) {
  const Accountant one(0.1, 1, 1e-5), noisier(0.1, 2, 1e-5), rarer(0.05, 1, 1e-5), stricter(0.1, 1, 1e-9);
  EXPECT_EQ(one.epsilon(0), 0);
  for (std::uint64_t rounds = 1; rounds < 2000; rounds *= 2) {
    EXPECT_LT(one.epsilon(rounds), one.epsilon(rounds + 1));
    EXPECT_LT(noisier.epsilon(rounds), one.epsilon(rounds));
    EXPECT_LT(rarer.epsilon(rounds), one.epsilon(rounds));
    EXPECT_GT(stricter.epsilon(rounds), one.epsilon(rounds));
    EXPECT_LE(one.epsilon(rounds), Accountant(0.1, 1, 1e-5, Conversion::kMironov).epsilon(rounds));
  }
}

Job private_job(std::string_view privacy, std::string_view strategy = "{name: fedavg, fraction: 0.25}") {
  const auto job = parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: npy:d}}\nworkers: 8\nstrategy: {}\n"
                                         "optimiser: {{name: sgd, rate: 1}}\nrounds: 1\nprivacy: {}\n",
                                         strategy, privacy),
                             "job");
  EXPECT_TRUE(job) << job.error().message;
  return *job;
}
std::vector<Contribution> updates(std::size_t count, std::size_t numbers, unsigned seed) {
  std::mt19937 random(seed);
  std::normal_distribution<float> normal(0, 1);
  std::vector<Contribution> all;
  for (std::size_t i = 0; i < count; ++i) {
    // Some much longer than the clip, some shorter.
    const float length = std::pow(10.0F, static_cast<float>(i % 5) - 2);
    std::vector<float> update;
    for (std::size_t k = 0; k < numbers; ++k) update.push_back(length * normal(random));
    all.push_back({static_cast<std::uint32_t>(i), 1, std::move(update)});
  }
  return all;
}

TEST(PrivateRound, OneWorkerChangesAtMostTheClip) {
  const Job job = private_job("{clip: 0.5, noise: 1.5, delta: 1e-5, seed: 3}");
  const PrivateRound round(job);
  for (unsigned seed = 0; seed < 20; ++seed) {
    const auto all = updates(8, 31, seed);
    const auto with = round.update(seed, all, 31);
    for (std::size_t left_out = 0; left_out < all.size(); ++left_out) {
      auto fewer = all;
      fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(left_out));
      const auto without = round.update(seed, fewer, 31);
      double squares = 0;
      for (std::size_t i = 0; i < 31; ++i) squares += std::pow(static_cast<double>(with[i]) - static_cast<double>(without[i]), 2);
      // 0.25 * 8 workers are expected.
      const double most = std::min(0.5, update_norm(all[left_out].update)) / 2;
      EXPECT_NEAR(std::sqrt(squares), most, 1e-5);
    }
  }
}

TEST(PrivateRound, NoiseIsNormalAndAsWideAsItSays) {
  const Job job = private_job("{clip: 0.5, noise: 1.5, delta: 1e-5, seed: 3}");
  constexpr std::size_t kNumbers = 20'001;
  auto noise = PrivateRound(job).update(4, {}, kNumbers);
  std::sort(noise.begin(), noise.end());
  const double deviation = 1.5 * 0.5 / 2;
  double distance = 0;
  for (std::size_t i = 0; i < kNumbers; ++i) {
    const double expected = 0.5 * std::erfc(-static_cast<double>(noise[i]) / deviation / std::sqrt(2.0));
    distance = std::max(distance, std::abs(expected - static_cast<double>(i) / kNumbers));
  }
  EXPECT_LT(distance * std::sqrt(static_cast<double>(kNumbers)), 1.63);  // Kolmogorov and Smirnov at 1 %
  EXPECT_NE(PrivateRound(job).update(5, {}, 3), PrivateRound(job).update(4, {}, 3));
  EXPECT_EQ(PrivateRound(job).update(5, {}, 3), PrivateRound(job).update(5, {}, 3));
  // Without a seed nobody can say it.
  const Job secret = private_job("{clip: 0.5, noise: 1.5, delta: 1e-5}");
  EXPECT_NE(PrivateRound(secret).update(5, {}, 3), PrivateRound(secret).update(5, {}, 3));
}

TEST(PrivateRound, WorkersAreDrawnEachByItself) {
  const Job job = private_job("{clip: 1, noise: 1, delta: 1e-5, seed: 9}");
  const PrivateRound round(job);
  std::vector<std::uint32_t> able{0, 1, 2, 4, 5, 6, 7};
  std::vector<int> counts(8, 0), sizes(8, 0);
  constexpr int kRounds = 4000;
  for (int r = 0; r < kRounds; ++r) {
    const auto drawn = round.participants(static_cast<std::uint64_t>(r), able);
    ++sizes[drawn.size()];
    for (const std::uint32_t worker : drawn) ++counts[worker];
  }
  const double sigma = std::sqrt(kRounds * 0.25 * 0.75);
  for (const std::uint32_t worker : able) EXPECT_NEAR(counts[worker], kRounds * 0.25, 5 * sigma);
  EXPECT_EQ(counts[3], 0);
  // As many as a binomial number of seven: nobody at all in 0.75^7 of the rounds.
  const double nobody = std::pow(0.75, 7);
  EXPECT_NEAR(sizes[0], kRounds * nobody, 5 * std::sqrt(kRounds * nobody * (1 - nobody)));
  EXPECT_EQ(PrivateRound(private_job("{clip: 1, noise: 1, delta: 1e-5}", "{name: sync-sgd}")).participants(0, able), able);
}

TEST(PrivateJob, IsReadAndRefusedWhereItMeansNothing) {
  const Job job = private_job("{clip: 0.5, noise: 1.5, delta: 1e-6}");
  EXPECT_EQ(job.privacy, (PrivacySettings{0.5, 1.5, 1e-6, std::nullopt}));
  EXPECT_EQ(*parse_job(write_job(job), "again"), job);
  const auto why_not = [](std::string_view strategy, std::string_view more) {
    const auto refused = parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: npy:d}}\nworkers: 8\nstrategy: {}\n"
                                               "optimiser: {{name: sgd, rate: 1, momentum: 0.5}}\nrounds: 1\n{}",
                                               strategy, more),
                                   "job");
    return refused ? "accepted" : refused.error().message;
  };
  const std::string good = "privacy: {clip: 1, noise: 1, delta: 1e-5}\n";
  for (const char* strategy : {"{name: easgd}", "{name: async-sgd}", "{name: gossip}", "{name: backup-workers}"})
    EXPECT_NE(why_not(strategy, good).find("central aggregator"), std::string::npos) << why_not(strategy, good);
  EXPECT_NE(why_not("{name: sync-sgd}", good + "exchange: ring\n").find("central aggregator"), std::string::npos);
  EXPECT_NE(why_not("{name: fedavg}", good + "aggregation: median\n").find("is unbounded"), std::string::npos);
  EXPECT_NE(why_not("{name: fedavg}", "privacy: {clip: 1, noise: 0, delta: 1e-5}\n").find("noise"), std::string::npos);
  EXPECT_NE(why_not("{name: fedavg}", "privacy: {clip: 1, noise: 1}\n").find("delta"), std::string::npos);
}

}  // namespace
}  // namespace tideline::train
